package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// startContainerdWithImages starts containerd for the first time. Hashing and unpacking the large images is most of what a node's
// start costs, so the cache keeps a containerd root with those whose programs never change.
func (n *Node) startContainerdWithImages(ctx context.Context) error {
	var stable, others []Image
	for _, image := range n.wantedImages() {
		isExtra := slices.ContainsFunc(n.options.Images, func(extra Image) bool { return extra.Name == image.Name })
		if isExtra || filepath.Dir(image.Program) == n.programs.helper("") {
			others = append(others, image)
		} else {
			stable = append(stable, image)
		}
	}
	if err := n.fillImageStore(ctx, stable); err != nil {
		return fmt.Errorf("fill the image store: %w", err)
	}
	if err := n.StartContainerd(ctx); err != nil {
		return err
	}
	return n.ImportImages(ctx, others...)
}

// fillImageStore creates containerd's root from the cache. If that lacks the images, it imports them and adds them to the cache.
func (n *Node) fillImageStore(ctx context.Context, images []Image) error {
	root := filepath.Join(n.Dir, "containerd")
	cached, err := n.findImageStore(images)
	if err != nil {
		return err
	}
	lock, err := os.Create(cached + ".lock") //nolint:gosec // The path is in the tests' cache.
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing is written.
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if _, err := os.Stat(cached); err == nil {
		return cloneImageStore(ctx, cached, root)
	}
	if err := n.StartContainerd(ctx); err != nil {
		return err
	}
	if err := n.ImportImages(ctx, images...); err != nil {
		return err
	}
	n.StopContainerd()
	if err := cloneImageStore(ctx, root, cached+".new"); err != nil {
		return err
	}
	return os.Rename(cached+".new", cached)
}

// findImageStore returns a path in the cache that changes with containerd, with the images and with their programs.
func (n *Node) findImageStore(images []Image) (string, error) {
	var key []byte
	files := []string{n.containerdBinary("containerd")}
	for _, image := range images {
		key = fmt.Appendln(key, image, imageConfig(image, ""))
		files = append(files, cmp.Or(image.Root, image.Program))
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return "", err
		}
		key = fmt.Appendln(key, info.Size(), info.ModTime().UnixNano())
	}
	return filepath.Join(string(n.programs), fmt.Sprintf("images-%.8x", sha256.Sum256(key))), nil
}

// cloneImageStore copies the root of a stopped containerd. Blobs and committed snapshots are never written again, so they are
// linked where the file system allows it. The databases must not be shared.
func cloneImageStore(ctx context.Context, from, to string) error {
	const script = `rm -rf "$2"
cp -al "$1" "$2" || { rm -rf "$2"; cp -a "$1" "$2"; }
cd "$1"
cp --parents --remove-destination */*.db "$2"`
	if output, err := exec.CommandContext(ctx, "sh", "-ec", script, "sh", from, to).CombinedOutput(); err != nil { //nolint:gosec // The paths are arguments.
		return fmt.Errorf("copy %s: %w\n%s", from, err, output)
	}
	return nil
}
