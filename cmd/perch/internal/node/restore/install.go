package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file gives a new machine the files of the node that it replaces: its certificates and keys, its kubelet's
// configuration, and its manifests.

// isNewMachine reports whether this node has neither etcd nor an API server among its manifests.
func (r *Runner) isNewMachine() bool {
	if !exists(r.dir.Path()) {
		return true
	}
	_, _, err := r.listManifests()
	_, _, installedErr := r.machine.Backups.FindMember() // An interrupted installation may have parked the API server already.
	return errors.Is(err, etcd.ErrNoMember) && !errors.Is(installedErr, etcd.ErrExternal)
}

// hasAbandonedInstallation reports whether a new machine has received the manifests of a backup, but never any data.
func (r *Runner) hasAbandonedInstallation() bool {
	p, err := r.newPlan()
	if err != nil || r.journal != nil || exists(filepath.Join(r.dir.Path(), p.member.File)) {
		return false
	}
	return !exists(filepath.Join(p.journal.DataDir, memberDir)) && len(listKeptDirs(p.journal)) == 0
}

// needsFiles is false for a backup with an old CA if the machine has received the files of a later one.
func (r *Runner) needsFiles() bool {
	return r.isNewMachine() || (r.hasAbandonedInstallation() && !r.request.AcceptsOldCA)
}

// installation sorts the files of a backup by what happens to them.
type installation struct {
	// files are written to their paths, and manifests are parked.
	files     []archive.File
	manifests render.Manifests
	// dirs lists the missing directories that no file leads to.
	dirs []string
	// kept lists the files that exist with another content, and skipped those outside the directories that may be written.
	kept, skipped []string
	// needed lists the paths that the operator must allow, because a Pod or the kubelet cannot start without them.
	needed []string
}

// installFiles writes the files of the backup, and starts the kubelet. It replaces no file, and starts no control plane.
func (r *Runner) installFiles(ctx context.Context) error {
	contents, err := r.machine.Backups.ReadContents(ctx, r.request.Backup, r.request.Identities)
	if isOwnBackup := err == nil && contents.Description.Node == r.machine.Config.Node.Name; !isOwnBackup && !r.isNewMachine() && !r.request.IsFilesOnly {
		return nil // The files of the abandoned backup serve for a snapshot, or for the backup of another node.
	}
	if err != nil {
		return fmt.Errorf("this node has no etcd manifest, so it needs the files of a backup: %s: %w", r.request.Backup, err)
	}
	description := contents.Description
	if description.Node != r.machine.Config.Node.Name {
		return operator.Refuse("this node has no etcd manifest, and the backup has the certificates and manifests of node %q, not of %s; "+
			"give this machine that name and address, or first install its own backup with --files-only", description.Node, r.machine.Config.Node.Name)
	}
	roots := r.listRoots()
	if findRoot(roots, description.ManifestDir) == "" {
		return operator.Refuse("the backup has its manifests in %q, which is not below %s; set kubelet.staticPodPath in the agent configuration", description.ManifestDir, strings.Join(roots, ", "))
	}
	roots = append(roots, r.request.AllowedPaths...)
	plan, err := r.sortFiles(contents, roots)
	if err != nil {
		return err
	}
	explain.DescribeBackup(description, r.Operator.PrintField)
	r.Operator.PrintField("Writes", fmt.Sprintf("%d files and %d manifests below %s", len(plan.files), len(plan.manifests), strings.Join(roots, ", ")))
	r.Operator.PrintField("Keeps", strings.Join(plan.kept, ", "))
	r.Operator.PrintField("Skips", strings.Join(plan.skipped, ", "))
	if len(plan.needed) > 0 {
		return r.askForPaths(plan.needed)
	}
	if r.Operator.IsDryRun {
		r.Operator.Reportf("This was a dry run, and nothing was changed. The snapshot can be tested only once the files are in place.")
		return nil
	}
	if err := r.Operator.Confirm("This node has no control plane. Install the keys and manifests of this backup, which will run as root?"); err != nil {
		return err
	}
	if err := r.writeFiles(plan, roots, description); err != nil {
		return err
	}
	r.adviseOnLabels(plan, description)
	if err := r.load(); err != nil || r.machine.KubeletErr != nil {
		return cmp.Or(err, r.machine.KubeletErr)
	}
	if r.dir.Path() != description.ManifestDir {
		return operator.Refuse("this node's kubelet reads %s, but the backup has its manifests in %q", r.dir.Path(), description.ManifestDir)
	}
	if err := r.machine.RestartKubelet(ctx); err != nil {
		return fmt.Errorf("restart the kubelet: %w", err)
	}
	if err := writeManifests(r.dir, plan.manifests); err != nil || !etcd.IsExternal(plan.manifests) {
		return err
	}
	if err := r.checkCertificates(plan.manifests); err != nil {
		return err
	}
	return r.startWithExternalEtcd(ctx, plan.manifests, description)
}

// askForPaths prints the command that allows the given paths, and returns the refusal.
func (r *Runner) askForPaths(paths []string) error {
	words := slices.Clone(r.request.CommandLine)
	for _, path := range paths {
		words = append(words, "--allow-path", path)
	}
	r.Operator.Reportf("\nThe backup chose these paths, and root would write there. If they belong to this node's Pods or kubelet, run:\n\n  %s\n", shell.Join(words))
	return operator.Refuse("the backup's Pods or kubelet need files outside this node's own directories; nothing was written; " +
		"run the command above, or put those files in place yourself")
}

// listRoots returns the directories to which a backup may write without --allow-path. They come from this node's own configuration.
func (r *Runner) listRoots() (roots []string) {
	k := r.machine.Config.Kubelet
	for _, dir := range []string{filepath.Dir(k.KubeconfigPath), filepath.Dir(k.Config), k.RootDir, k.CertDir, k.StaticPodPath, r.machine.Config.State.Volumes} {
		if filepath.IsAbs(dir) && dir != "/" && findRoot(roots, dir) == "" {
			roots = append(roots, dir)
		}
	}
	return roots
}

func findRoot(roots []string, path string) string {
	if i := slices.IndexFunc(roots, func(root string) bool { return backup.IsWithin(path, root) }); i >= 0 {
		return roots[i]
	}
	return ""
}

// locateFile returns the place of a backup's path on this node, which differs only for volumes if state.volumes is set.
func (r *Runner) locateFile(path string) string {
	if backup.IsWithin(path, configmap.Root) {
		return filepath.Join(r.machine.Config.State.Volumes, strings.TrimPrefix(path, configmap.Root))
	}
	return path
}

func (r *Runner) sortFiles(contents archive.Contents, roots []string) (plan installation, err error) {
	// Settings come only from a commit. Those in a backup would be outdated, or would send the next backups to its forger.
	settingsDir := filepath.Join(r.machine.Config.State.Dir, state.SettingsDir)
	for _, file := range contents.Files {
		file.Path = r.locateFile(file.Path)
		isAllowed := findRoot(roots, file.Path) != ""
		switch {
		case backup.IsWithin(file.Path, settingsDir):
		case filepath.Dir(file.Path) == contents.Description.ManifestDir:
			manifest, err := render.Parse(filepath.Base(file.Path), file.Data)
			if err != nil {
				return plan, operator.Refuse("the backup has the invalid manifest %q: %v", file.Path, err)
			}
			plan.manifests = append(plan.manifests, manifest)
			if !isMissing(file.Path) && !hasContent(file.Path, file.Data) {
				plan.kept = append(plan.kept, file.Path)
			}
		case isMissing(file.Path) && isAllowed:
			plan.files = append(plan.files, file)
		case isMissing(file.Path):
			plan.skipped = append(plan.skipped, file.Path)
		case hasContent(file.Path, file.Data):
		case isAllowed && filepath.Ext(file.Path) == ".key" && !isRenewedKey(file.Path, contents):
			return plan, operator.Refuse("%s differs from the key in the backup, so this machine has been part of another cluster; run `kubeadm reset` first, and move the file away if it remains; "+
				"if the backup is from before a CA rotation, see \"Restore an old backup\" in docs/disaster.md", file.Path)
		default:
			plan.kept = append(plan.kept, file.Path)
		}
	}
	switch _, err := etcd.SelectMember(plan.manifests); {
	case errors.Is(err, etcd.ErrExternal) && r.request.IsFilesOnly:
	case errors.Is(err, etcd.ErrExternal):
		return plan, operator.Refuse("this node has an external etcd; restore the snapshot on the etcd hosts, and then add --files-only here, as docs/external-etcd.md describes")
	case errors.Is(err, etcd.ErrSeveralMembers):
		return plan, err
	case err != nil:
		return plan, operator.Refuse("the backup has no manifest of etcd")
	}
	for _, dir := range listEmptyDirectories(contents) {
		switch dir = r.locateFile(dir); {
		case !isMissing(dir), backup.IsWithin(dir, contents.Description.ManifestDir), backup.IsWithin(dir, settingsDir):
		case findRoot(roots, dir) != "":
			plan.dirs = append(plan.dirs, dir)
		default:
			plan.skipped = append(plan.skipped, dir)
		}
	}
	plan.needed = listNeededPaths(plan, contents.Description)
	return plan, nil
}

// isMissing is false for a link that leads nowhere, which must not be replaced either.
func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// hasContent opens no pipe or device, because the backup has chosen the path.
func hasContent(path string, want []byte) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(want)) {
		return false
	}
	if len(want) == 0 { // The files in /proc have no size, and reading one may block.
		return true
	}
	data, err := os.ReadFile(path)
	return err == nil && bytes.Equal(data, want)
}

// listEmptyDirectories returns the directories of a backup that contain none of its other entries.
func listEmptyDirectories(contents archive.Contents) []string {
	dirs := maps.Clone(contents.Description.Directories)
	for _, file := range contents.Files {
		delete(dirs, filepath.Dir(file.Path))
	}
	for dir := range contents.Description.Directories {
		delete(dirs, filepath.Dir(dir))
	}
	return slices.Sorted(maps.Keys(dirs))
}

// listNeededPaths returns the mounts that cover the skipped files of a plan. It names a file itself rather than a directory
// such as /etc.
func listNeededPaths(plan installation, description archive.Description) (paths []string) {
	mounts := backup.ListMounts(plan.manifests)
	for _, path := range append([]string{description.DropInDir}, description.KubeletFiles...) {
		mounts = append(mounts, backup.Mount{Path: path})
	}
	for _, file := range plan.skipped {
		var covering string
		for _, mount := range mounts {
			if backup.IsWithin(file, mount.Path) && len(mount.Path) > len(covering) {
				covering = mount.Path
			}
		}
		if backup.IsBroad(covering) || slices.ContainsFunc(mounts, func(mount backup.Mount) bool { return mount.Volume == file || mount.RequiredDir == file }) {
			covering = file
		}
		if covering != "" && findRoot(paths, covering) == "" {
			paths = append(paths, covering)
		}
	}
	return paths
}

// writeManifests parks the control plane, and starts the other Pods, such as a KMS plugin. The member comes last, because
// its manifest marks the installation as complete.
func writeManifests(dir *manifestdir.Dir, manifests render.Manifests) error {
	if err := os.MkdirAll(dir.Path(), 0o755); err != nil { //nolint:gosec // kubeadm creates it with this mode.
		return err
	}
	// Those of another backup would start with this one's data.
	parked, err := dir.ListParked()
	if err != nil {
		return err
	}
	for _, m := range parked {
		if manifests.Of(m.File) == nil {
			if err := dir.RemoveParked(m.File); err != nil {
				return err
			}
		}
	}
	if member, err := etcd.SelectMember(manifests); err == nil {
		manifests = append(slices.DeleteFunc(slices.Clone(manifests), func(m render.Manifest) bool { return m.File == member.File }), member)
	}
	for _, m := range manifests {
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
