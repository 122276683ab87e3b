package vm

import (
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

//go:embed disk.sh files
var recipe embed.FS

// prepareBase returns the directory of the base disk, which has the images in containerd. The first call on a machine builds it.
func prepareBase(t *testing.T) string {
	t.Helper()
	cache, err := built.Components()
	check(t, err)
	check(t, os.MkdirAll(cache, 0o750))
	lock := flock.New(filepath.Join(cache, ".vm.lock"))
	check(t, lock.Lock())
	defer lock.Unlock() //nolint:errcheck // The end of the process also releases it.
	key, err := hashRecipe()
	check(t, err)
	base := filepath.Join(cache, "vm-"+key)
	if _, err := os.Stat(base); err == nil {
		return base
	}
	t.Log("building the base disk, which takes several minutes")
	partial := base + ".partial"
	check(t, buildDisk(t.Context(), cache, partial))
	m := newMachine(t, partial, "format=raw,file="+filepath.Join(partial, "disk.raw"), Options{HasSELinux: true})
	m.Boot()
	m.Run("systemctl start containerd; ctr -n k8s.io images import /images.tar; rm /images.tar; systemctl stop kubelet containerd; sync")
	m.CutPower()
	check(t, os.Rename(partial, base))
	return base
}

func buildDisk(ctx context.Context, cache, dir string) error {
	module, err := node.ModuleRoot(ctx)
	if err = errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	if err := node.ExportStandalone(ctx, dir); err != nil {
		return err
	}
	script := exec.CommandContext(ctx, filepath.Join(module, "framework", "vm", "disk.sh"), cache, dir) //nolint:gosec // It is part of this module.
	if output, err := script.CombinedOutput(); err != nil {
		return fmt.Errorf("build the base disk: %w\n%s", err, lastLines(string(output)))
	}
	return nil
}

func hashRecipe() (string, error) {
	text := fmt.Append(nil, node.KubernetesVersion, node.Etcd37)
	err := fs.WalkDir(recipe, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := recipe.ReadFile(name)
		text = fmt.Appendf(text, "%s\n%s", name, data)
		return err
	})
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:4]), err
}
