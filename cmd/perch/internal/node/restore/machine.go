package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// This file gives a new machine the files of the node that it replaces: its certificates and keys, its kubelet's
// configuration, and its manifests.

// isNewMachine reports whether this node has neither etcd nor an API server among its manifests.
func (r *Runner) isNewMachine() bool {
	if !exists(r.dir.Path()) {
		return true
	}
	_, _, err := r.listManifests()
	_, _, installedErr := r.backups.FindMember() // An interrupted installation may have parked the API server already.
	return errors.Is(err, etcd.ErrNoMember) && !errors.Is(installedErr, etcd.ErrExternal)
}

// installation sorts the files of a backup by what happens to them.
type installation struct {
	// files are written to their paths, and manifests are parked.
	files     []archive.File
	manifests render.Manifests
	// kept lists the files that exist with another content, and skipped those outside the node's directories.
	kept, skipped []string
}

// installFiles writes the files of the backup, and starts the kubelet. It replaces no file, and starts no control plane.
func (r *Runner) installFiles(ctx context.Context) error {
	contents, err := r.backups.ReadContents(ctx, r.request.Backup, r.request.Identities)
	if err != nil {
		return fmt.Errorf("this node has no etcd manifest, so it needs the files of a backup: %s: %w", r.request.Backup, err)
	}
	description := contents.Description
	if description.Node != r.config.Node.Name {
		return refuse("this node has no etcd manifest, and the backup has the certificates and manifests of node %q, not of %s; "+
			"give this machine that name and address, or choose its own backup", description.Node, r.config.Node.Name)
	}
	roots := r.listRoots()
	if findRoot(roots, description.ManifestDir+"/") == "" {
		return refuse("the backup has its manifests in %q, which is not below %s; set kubelet.staticPodPath in the agent configuration", description.ManifestDir, strings.Join(roots, ", "))
	}
	plan, err := r.sortFiles(contents, roots)
	if err != nil {
		return err
	}
	explain.DescribeBackup(description, r.Operator.Show)
	r.Operator.Show("Writes", fmt.Sprintf("%d files and %d manifests below %s", len(plan.files), len(plan.manifests), strings.Join(roots, ", ")))
	r.Operator.Show("Keeps", strings.Join(plan.kept, ", "))
	r.Operator.Show("Skips", strings.Join(plan.skipped, ", "))
	if r.request.IsDryRun {
		r.Operator.Say("This was a dry run, and nothing was changed. The snapshot can be tested only once the files are in place.")
		return nil
	}
	if err := r.Operator.Confirm("This node has no control plane. Install the keys and manifests of this backup, which will run as root?"); err != nil {
		return err
	}
	for _, file := range plan.files {
		if err := r.writeFile(findRoot(roots, file.Path), file); err != nil {
			return fmt.Errorf("write %s: %w", file.Path, err)
		}
	}
	if err := r.loadConfig(); err != nil {
		return &assembly.ConfigError{Err: err}
	}
	if r.dir.Path() != description.ManifestDir {
		return refuse("this node's kubelet reads %s, but the backup has its manifests in %q", r.dir.Path(), description.ManifestDir)
	}
	if err := kubelet.Restart(ctx, r.config.Kubelet.Restart); err != nil {
		return fmt.Errorf("restart the kubelet: %w", err)
	}
	return writeManifests(r.dir, plan.manifests)
}

// listRoots returns the only directories to which a backup may write. They come from this node's own configuration.
func (r *Runner) listRoots() (roots []string) {
	k := r.config.Kubelet
	for _, dir := range []string{filepath.Dir(k.KubeconfigPath), filepath.Dir(k.Config), k.RootDir, k.CertDir, k.StaticPodPath, r.config.State.Volumes} {
		if filepath.IsAbs(dir) && dir != "/" && findRoot(roots, dir+"/") == "" {
			roots = append(roots, dir)
		}
	}
	return roots
}

func findRoot(roots []string, path string) string {
	if i := slices.IndexFunc(roots, func(root string) bool { return strings.HasPrefix(path, root+"/") }); i >= 0 {
		return roots[i]
	}
	return ""
}

func (r *Runner) sortFiles(contents archive.Contents, roots []string) (plan installation, err error) {
	for _, file := range contents.Files {
		if relative, isInVolume := strings.CutPrefix(file.Path, configmap.Root+"/"); isInVolume {
			file.Path = filepath.Join(r.config.State.Volumes, relative)
		}
		existing, readErr := os.ReadFile(file.Path)
		switch {
		case filepath.Dir(file.Path) == contents.Description.ManifestDir:
			manifest, err := render.Parse(filepath.Base(file.Path), file.Data)
			if err != nil {
				return plan, refuse("the backup has the invalid manifest %q: %v", file.Path, err)
			}
			plan.manifests = append(plan.manifests, manifest)
		case readErr == nil && string(existing) == string(file.Data):
		case findRoot(roots, file.Path) == "":
			plan.skipped = append(plan.skipped, file.Path)
		case errors.Is(readErr, fs.ErrNotExist):
			plan.files = append(plan.files, file)
		case filepath.Ext(file.Path) == ".key":
			return plan, refuse("%s differs from the key in the backup, so this machine has been part of another cluster; run `kubeadm reset` first", file.Path)
		default:
			plan.kept = append(plan.kept, file.Path)
		}
	}
	if _, err := etcd.SelectMember(plan.manifests); err != nil {
		return plan, refuse("the backup has no manifest of etcd")
	}
	return plan, nil
}

// writeFile writes a file completely or not at all. No symbolic link can lead it out of its root.
func (r *Runner) writeFile(rootDir string, file archive.File) error {
	if err := os.MkdirAll(rootDir, 0o755); err != nil { //nolint:gosec // kubeadm creates these directories with this mode.
		return err
	}
	root, err := os.OpenRoot(rootDir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It is only a directory.
	name := strings.TrimPrefix(file.Path, rootDir+"/")
	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	// Pods read their Secrets with other users, so the files rely on the mode of the volumes directory.
	if strings.HasPrefix(file.Path, r.config.State.Volumes+"/") {
		if err := os.Chmod(r.config.State.Volumes, 0o700); err != nil { //nolint:gosec // This is a directory.
			return err
		}
	}
	// The kubelet rotates its certificate only if this file is a link (k8s.io/client-go/util/certificate, updateSymlink).
	target := name
	if file.Path == r.config.Kubelet.ClientCertificatePath() {
		target = strings.Replace(name, "-current.pem", "-restored.pem", 1)
	}
	partial, err := root.OpenFile(target+".partial", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = partial.Write(file.Data)
	if err = errors.Join(err, partial.Chown(file.UID, file.GID), partial.Chmod(file.Mode), partial.Sync(), partial.Close()); err != nil {
		return err
	}
	if err = root.Rename(target+".partial", target); err == nil && target != name {
		err = root.Symlink(filepath.Base(target), name)
	}
	return errors.Join(err, durable.SyncDir(filepath.Dir(file.Path)))
}

// writeManifests parks the control plane, and starts the other Pods, such as a KMS plugin. The member comes last, because
// its manifest marks the installation as complete.
func writeManifests(dir *manifestdir.Dir, manifests render.Manifests) error {
	if err := os.MkdirAll(dir.Path(), 0o755); err != nil { //nolint:gosec // kubeadm creates it with this mode.
		return err
	}
	member, _ := etcd.SelectMember(manifests) // The plan has one.
	for _, m := range append(slices.DeleteFunc(slices.Clone(manifests), func(m render.Manifest) bool { return m.File == member.File }), member) {
		if exists(filepath.Join(dir.Path(), m.File)) {
			continue
		}
		err := dir.WriteParked(m.File, m.Data)
		if err == nil && len(controlplane.Detect(m.Pod)) == 0 {
			err = dir.Unpark(m.File)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
