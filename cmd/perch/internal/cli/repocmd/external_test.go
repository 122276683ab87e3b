package repocmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const externalEtcdServers = "--etcd-servers=https://192.0.2.21:2379,https://192.0.2.22:2379,https://192.0.2.23:2379"

// writeExternalNode returns the manifest directory of cp-N or etcd-N in kubeadm's topology with an external etcd. Every
// node also runs two exporters, and a node with another name runs nothing else.
func writeExternalNode(t *testing.T, node string) string {
	t.Helper()
	role, number, _ := strings.Cut(node, "-")
	read := func(name string) string {
		return readJoinFile(t, "../../repo/scaffold/testdata/kubeadm/1.36/cp-1/"+name+".yaml")
	}
	files := map[string]string{"logs": controlPlanePod("logs", "v1"), "metrics": controlPlanePod("metrics", "v1")}
	switch role {
	case "cp":
		replacer := strings.NewReplacer("--etcd-servers=https://127.0.0.1:2379", externalEtcdServers, "192.0.2.11", "192.0.2.1"+number)
		for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			files[name] = replacer.Replace(read(name))
		}
	case "etcd":
		const members = "etcd-1=https://192.0.2.21:2380,etcd-2=https://192.0.2.22:2380,etcd-3=https://192.0.2.23:2380"
		files["etcd"] = strings.NewReplacer("cp-1=https://192.0.2.11:2380", members+"\n    - --initial-cluster-state=new",
			"https://127.0.0.1:2379,", "", "192.0.2.11", "192.0.2.2"+number, "cp-1", node).Replace(read("etcd"))
	}
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name+".yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// newExternalRepo runs perch init once for each list of nodes.
func newExternalRepo(t *testing.T, imports ...string) upgradeRepo {
	t.Helper()
	r := upgradeRepo{Repo: gittest.New(t), t: t}
	for i, nodes := range imports {
		args := []string{r.Dir}
		if i > 0 {
			args = []string{"--into", r.Dir}
		}
		for node := range strings.FieldsSeq(nodes) {
			args = append(args, "--from", node+"="+writeExternalNode(t, node))
		}
		mustExecute(t, func(o *cli.Options) *cobra.Command { return NewInit(o, nil) }, args...)
	}
	r.CommitAll("Adopt")
	return r
}

func mustExecute(t *testing.T, newCommand func(*cli.Options) *cobra.Command, args ...string) string {
	t.Helper()
	var out strings.Builder
	cmd := newCommand(&cli.Options{})
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(args)
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("%s %q: %v\n%s", cmd.Name(), args, err, &out)
	}
	return out.String()
}

func assertInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing or out of order in\n%s", part, text)
		}
	}
}

func TestInit_WritesOneBaseForEachRole(t *testing.T) {
	listFiles := func(r upgradeRepo) string { return r.Git("ls-files", "--stage", ":!perch.yaml") }
	want := listFiles(newExternalRepo(t, "cp-1 cp-2 etcd-1 etcd-2"))
	assertInOrder(t, want, "base-etcd/etcd.yaml", "base/kube-apiserver.yaml", "components/graceful")
	if strings.Contains(want, "overlays/") {
		t.Fatalf("a node has its own overlay:\n%s", want)
	}
	for _, imports := range []string{"etcd-2 cp-2 etcd-1 cp-1", "etcd-1, etcd-2, cp-1, cp-2", "cp-1, etcd-1, cp-2, etcd-2, etcd-1"} {
		t.Run(imports, func(t *testing.T) {
			r := newExternalRepo(t, strings.Split(imports, ",")...)
			if got := listFiles(r); got != want {
				t.Errorf("got the files\n%s\nwant\n%s", got, want)
			}
			mustExecute(t, NewValidate, r.Dir)
		})
	}
	t.Run("a worker already has the base", func(t *testing.T) {
		r := newExternalRepo(t, "worker-1", "cp-1 etcd-1 cp-2 etcd-2")
		assertInOrder(t, r.read("perch.yaml"), "base-control-plane\n  nodeNames: [cp-1, cp-2]", "base-etcd\n  nodeNames: [etcd-1, etcd-2]")
	})
}
