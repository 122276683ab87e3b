package review

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// The files on the disk and a commit of them have to get the same answer.
func TestFilesOnTheDiskAreJudgedAsNodesGetThem(t *testing.T) {
	const fleet = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n"
	for name, c := range map[string]struct {
		change func(r *gittest.Repo)
		says   string
	}{
		"all is well": {func(*gittest.Repo) {}, ""},
		"the fleet file is a link": {func(r *gittest.Repo) {
			r.Write("fleets/production.yaml", fleet)
			if err := os.Remove(filepath.Join(r.Dir, "perch.yaml")); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink("fleets/production.yaml", filepath.Join(r.Dir, "perch.yaml")); err != nil {
				t.Fatal(err)
			}
		}, `"perch.yaml" is a symbolic link`},
		"an overlay uses a submodule": {func(r *gittest.Repo) {
			shared := gittest.New(t)
			shared.Write("kustomization.yaml", "resources: [etcd.yaml]\n")
			shared.Write("etcd.yaml", etcdPod)
			shared.CommitAll("shared")
			r.Git("-c", "protocol.file.allow=always", "submodule", "--quiet", "add", "file://"+shared.Dir, "vendor/shared")
			r.Write("a/kustomization.yaml", "resources: [../vendor/shared]\n")
		}, "submodules are not fetched"},
		"a file is too large": {func(r *gittest.Repo) {
			r.Write("a/etcd.yaml", etcdPod+strings.Repeat("# a comment\n", gitsrc.DefaultFileBytes/12+1))
		}, "source.limits.fileBytes"},
	} {
		r := gittest.New(t)
		r.Write("perch.yaml", fleet)
		r.Write("a/kustomization.yaml", "resources: [etcd.yaml]\n")
		r.Write("a/etcd.yaml", etcdPod)
		c.change(r)
		r.CommitAll("all")
		root, err := os.OpenRoot(r.Dir)
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		repository, err := gitsrc.OpenRepository(r.Dir, gitsrc.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		commit, err := repository.Commit("HEAD")
		if err != nil {
			t.Fatal(err)
		}
		for where, files := range map[string]fs.FS{"on the disk": NewCheckout(root), "in Git": commit.FS()} {
			report := reviewFiles(t, Options{}, nil, files)
			text := describeFindings(append(report.Errors, report.Warnings...))
			if said := strings.Contains(text, c.says); !said || (c.says == "") != (report.IsValid() && len(report.Warnings) == 0) {
				t.Errorf("%s, %s:\n%s", name, where, text)
			}
		}
	}
}
