package restore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/backup/archive"
)

func TestRunner_WritesFilesOnlyBelowTheNodesDirectories(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	r := &Runner{}
	r.machine.Config.Kubelet.KubeconfigPath = root + "/kubelet.conf"
	r.machine.Config.Kubelet.CertDir = root + "/pki"
	r.machine.Config.State.Volumes = root + "/volumes"
	check(t, errors.Join(os.Symlink(outside, root+"/link"), os.WriteFile(root+"/admin.conf", []byte("mine"), 0o600)))
	newFile := func(path, content string) archive.File {
		return archive.File{Path: path, Mode: 0o640, UID: os.Getuid(), GID: os.Getgid(), Data: []byte(content)}
	}
	contents := archive.Contents{Description: archive.Description{ManifestDir: root + "/manifests"}, Files: []archive.File{
		newFile(root+"/manifests/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: etcd}]}"),
		newFile(root+"/pki/kubelet-client-current.pem", "certificate"),
		newFile(root+"/link/escaped", "x"),
		newFile(root+"/admin.conf", "theirs"),
		newFile(root+"-2/beside", "x"),
		newFile(outside+"/cron", "x"),
	}}
	plan, err := r.sortFiles(contents, r.listRoots())
	check(t, err)
	if len(plan.files) != 2 || !slices.Equal(plan.kept, []string{root + "/admin.conf"}) || !slices.Equal(plan.skipped, []string{root + "-2/beside", outside + "/cron"}) {
		t.Fatalf("plan = %+v", plan)
	}
	check(t, r.writeFile(root, plan.files[0], attributes{labels: &labeler{}}))
	if target, err := os.Readlink(plan.files[0].Path); err != nil || target != "kubelet-client-restored.pem" {
		t.Errorf("the kubelet's certificate is not a link that it can rotate: %q, %v", target, err)
	}
	err = r.writeFile(root, plan.files[1], attributes{labels: &labeler{}})
	if written, _ := filepath.Glob(outside + "/*"); err == nil || len(written) > 0 {
		t.Errorf("a link has led to %q, error = %v", written, err)
	}

	t.Run("another cluster's key is not mixed in", func(t *testing.T) {
		check(t, os.WriteFile(root+"/pki/ca.key", []byte("mine"), 0o600))
		contents.Files = append(contents.Files, newFile(root+"/pki/ca.key", "theirs"))
		_, err := r.sortFiles(contents, r.listRoots())
		wantError(t, err, "run `kubeadm reset` first")
	})
}
