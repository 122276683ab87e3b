package repocmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/encryption"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/nodeselect"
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
		mustExecute(t, newLocalInit, args...)
	}
	r.CommitAll("Adopt")
	return r
}

func newLocalInit(o *cli.Options) *cobra.Command { return NewInit(o, nil) }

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

func TestNode_KnowsBothRoles(t *testing.T) {
	r := newExternalRepo(t, "cp-1 cp-2 etcd-1 etcd-2 etcd-3")
	const survivors = "--etcd-servers=https://192.0.2.21:2379,https://192.0.2.22:2379"
	run := func(t *testing.T, arguments string) string {
		t.Helper()
		t.Cleanup(func() { r.Git("checkout", ".") })
		return mustExecute(t, newNodeCommand, append(strings.Fields(arguments), r.Dir)...)
	}
	assertRenders := func(t *testing.T, node string, parts ...string) {
		t.Helper()
		assertInOrder(t, mustExecute(t, NewRender, r.Dir, "--node", node), parts...)
	}
	t.Run("API servers get a new address only after the promotion", func(t *testing.T) {
		assertInOrder(t, run(t, "add etcd-4 --ip 192.0.2.24 --replaces etcd-3"), "etcd-1# perch etcd remove-member etcd-3\n", " push",
			"Remove https://192.0.2.23:2379 from", "ENDPOINTS=https://192.0.2.21:2379", "--learner --peer-urls=https://192.0.2.24:2380",
			"etcd-4# perch setup --start", "member promote", "--ip 192.0.2.24 --joined")
		assertRenders(t, "etcd-4", ".22:2380,etcd-4=https://192.0.2.24:2380\n", "state=existing", "--name=etcd-4")
		assertRenders(t, "cp-2", survivors+"\n")
		assertInOrder(t, run(t, "add etcd-4 --ip 192.0.2.24 --joined"), " push", "Add https://192.0.2.24:2379 to", "kubeadm-config")
		assertRenders(t, "cp-2", survivors+",https://192.0.2.24:2379\n")
	})
	t.Run("a replacement at the same address changes no API server", func(t *testing.T) {
		if out := run(t, "add etcd-1 --ip 192.0.2.21 --replaces etcd-1"); strings.Contains(out, "--joined") || strings.Contains(out, "kubeadm-config") {
			t.Errorf("the steps change the endpoints:\n%s", out)
		}
		assertRenders(t, "etcd-1", "state=existing")
		assertRenders(t, "cp-1", externalEtcdServers+"\n")
	})
	t.Run("a further host joins all members", func(t *testing.T) {
		run(t, "add etcd-4 --ip 192.0.2.24 --etcd-host")
		assertRenders(t, "etcd-4", "=etcd-1=", ",etcd-2=", ",etcd-3=", ",etcd-4=")
		assertRenders(t, "cp-1", externalEtcdServers+"\n")
	})
	t.Run("any host but the last can be removed", func(t *testing.T) {
		assertInOrder(t, run(t, "remove etcd-3"), "ca.key", "remove-member etcd-3")
		assertRenders(t, "cp-1", survivors+"\n")
		run(t, "remove etcd-2")
		_, err := runNodeCommand(t, r.Dir, "remove etcd-1")
		gittest.AssertErrorContains(t, err, "an etcd host that stays")
	})
	t.Run("a list that cannot be edited is named", func(t *testing.T) {
		r.Edit("base/kube-apiserver.yaml", "--etcd-servers=", "--etcd-servers\n    - ")
		assertInOrder(t, run(t, "add etcd-4 --ip 192.0.2.24 --replaces etcd-3"), "of cp-1 still lists https://192.0.2.23:2379")
		assertInOrder(t, run(t, "add etcd-4 --ip 192.0.2.24 --joined"), "of cp-1 lacks https://192.0.2.24:2379")
	})
	t.Run("a control-plane node joins with kubeadm's configuration", func(t *testing.T) {
		assertInOrder(t, run(t, "add cp-3 --ip 192.0.2.13 --replaces cp-2"), "kubectl delete node cp-2", "get configmap kubeadm-config", "--upload-certs --config")
		options := prepareJoinOptions{node: nodeselect.Node{Name: "cp-3"}}
		if pods, err := options.renderControlPlane(t.Context(), os.DirFS(r.Dir), &JoinPreparation{}); err != nil || len(pods) != 3 {
			t.Errorf("cp-3 would join with %v, error %v", pods, err)
		}
		options.node.Name = "etcd-1"
		_, err := options.renderControlPlane(t.Context(), os.DirFS(r.Dir), &JoinPreparation{})
		gittest.AssertErrorContains(t, err, "is an etcd host")
	})
	t.Run("a wrong role or address is refused", func(t *testing.T) {
		for arguments, want := range map[string]string{
			"add etcd-3 --ip 192.0.2.24 --joined":                    "lists no etcd host",
			"add cp-2 --ip 192.0.2.12 --joined":                      "lists no etcd host",
			"add etcd-4 --ip 192.0.2.24 --etcd-host --replaces cp-2": "would not get the Pods of the etcd hosts",
		} {
			_, err := runNodeCommand(t, r.Dir, arguments)
			gittest.AssertErrorContains(t, err, want)
		}
		_, err := runNodeCommand(t, newNodeRepository(t, "1.37").Dir, "add etcd-1 --ip 192.0.2.21 --etcd-host")
		gittest.AssertErrorContains(t, err, "control-plane nodes run etcd")
	})
}

func TestNode_PrintsAWaitThatCanSucceed(t *testing.T) {
	r := newExternalRepo(t, "cp-1 cp-2 etcd-1 etcd-2")
	chainPattern := regexp.MustCompile(`(?s)wait for the nodes:\n\n(.*?\n)\n`)
	for commands, want := range map[string]string{
		"add cp-3 --ip 192.0.2.13":                           "cp-3,etcd-1,etcd-2",
		"add cp-3 --ip 192.0.2.13; add cp-4 --ip 192.0.2.14": "cp-3,cp-4,etcd-1,etcd-2",
		"add cp-2 --ip 192.0.2.32 --replaces cp-2":           "cp-2,etcd-1,etcd-2",
		"add etcd-3 --ip 192.0.2.23 --etcd-host":             "etcd-3,etcd-1,etcd-2",
		"edit; add cp-3 --ip 192.0.2.13":                     "cp-3",
	} {
		t.Run(commands, func(t *testing.T) {
			t.Cleanup(func() { r.Git("checkout", ".") })
			var out string
			for command := range strings.SplitSeq(commands, "; ") {
				if command == "edit" { // The commit takes this change of the etcd hosts too.
					r.Edit("base-etcd/etcd.yaml", "    - etcd\n", "    - etcd\n    - --log-level=warn\n")
					continue
				}
				out = mustExecute(t, newNodeCommand, append(strings.Fields(command), r.Dir)...)
			}
			chain := chainPattern.FindStringSubmatch(out)
			if chain == nil || !strings.Contains(chain[1], "perch fleet wait --skip "+shell.Quote(want)+")") {
				t.Fatalf("want a wait without %s in:\n%s", want, out)
			}
			if err := manual.CheckChain(chain[1]); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPrintedCommands_StopAtTheFirstFailure(t *testing.T) {
	encrypted := EncryptionResult{request: encryption.Request{Rotate: true}}
	encrypted.setPlan(encryption.Plan{
		Steps: []encryption.Step{{Subject: "Use the key"}}, Keys: []string{"new"}, Resources: []string{"secrets"}, OtherNodes: []string{"etcd-1"},
	}, ".", []string{"new.yaml"})
	retired := encrypted
	retired.request.Retire = "old"
	var out strings.Builder
	if err := errors.Join(encrypted.printText(&out), retired.printText(&out)); err != nil {
		t.Fatal(err)
	}
	assertInOrder(t, out.String(), "perch fleet wait --skip etcd-1 && ")
	out.WriteString(mustExecute(t, newLocalInit, t.TempDir(), "--from", "cp-1="+writeExternalNode(t, "cp-1")))

	blocks := regexp.MustCompile(`(?m)^  (?:cd|git|perch) .*\n(?:  .*\n)*`).FindAllString(out.String(), -1)
	if len(blocks) < 9 {
		t.Errorf("found only %d blocks in:\n%s", len(blocks), &out)
	}
	for _, block := range blocks {
		if err := manual.CheckChain(block); err != nil {
			t.Errorf("%v in:\n%s", err, block)
		}
	}
}

func TestUpgrade_ExternalEtcd(t *testing.T) {
	const args = "--to v1.37.2 --etcd 3.7.3"
	t.Run("etcd hosts go first, and each step names its checks", func(t *testing.T) {
		r := newExternalRepo(t, "etcd-1 etcd-2 cp-1")
		for _, want := range []struct {
			dir, note    string
			updatesImage bool
		}{
			{"base-etcd/", "Before the next push", false},
			{"base-etcd/", "set etcd.image to registry.k8s.io/etcd:3.7.3-0 in", true},
			{"base/", "the previous commit as confirmed", false},
			{"base/", "All kubelets must run", false},
		} {
			result := r.step(args)
			notes := strings.Join(result.Steps[0].Notes, "\n")
			if !strings.Contains(notes, want.note) || strings.Contains(notes, "etcd.image") != want.updatesImage {
				t.Errorf("%s: want %+v, got the notes\n%s", result.Steps[0].Subject, want, notes)
			}
			for _, file := range result.Files {
				assertInOrder(t, file.Path, want.dir)
			}
		}
		if steps := r.step(args).Steps; len(steps) > 0 {
			t.Errorf("steps remain: %v", steps)
		}
	})
	t.Run("etcd is not in the repository", func(t *testing.T) {
		out, _ := newExternalRepo(t, "cp-1").run("--to v1.37.2")
		assertInOrder(t, out, "etcd is not in this repository", "etcd.image")
	})
	t.Run("a stacked cluster gets no such notes", func(t *testing.T) {
		r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"a/api.yaml": controlPlanePod("kube-apiserver", "v1.36.3", externalEtcdServers)}))
		if out, code := r.run(args); code != cli.ExitOK || strings.Contains(out, "etcd host") || strings.Contains(out, "etcd.image") {
			t.Errorf("exit code %d:\n%s", code, out)
		}
	})
}

func TestRender_KubeadmConfigForExternalEtcd(t *testing.T) {
	r := newExternalRepo(t, "cp-1 etcd-1")
	r.Edit("base-etcd/etcd.yaml", "--snapshot-count=10000", "--snapshot-count=5000")
	assertInOrder(t, mustExecute(t, NewRender, r.Dir, "--node", "cp-1", "-o", "kubeadm"),
		"etcd:\n  external:\n    caFile: /etc/kubernetes/pki/etcd/ca.crt", "- https://192.0.2.23:2379")
	assertInOrder(t, mustExecute(t, NewRender, r.Dir, "--node", "etcd-1", "-o", "kubeadm"), "not to the ConfigMap", "local:", "snapshot-count")
}

func TestInit_KeepsTheOverlaysOfListedEtcdHosts(t *testing.T) {
	r := newExternalRepo(t, "cp-1")
	// Each etcd host has its own copy of the manifests.
	for _, node := range []string{"etcd-1", "etcd-2"} {
		if err := os.CopyFS(filepath.Join(r.Dir, "overlays", node), os.DirFS(writeExternalNode(t, node))); err != nil {
			t.Fatal(err)
		}
		r.Write("overlays/"+node+"/kustomization.yaml", "resources: [etcd.yaml, logs.yaml, metrics.yaml]\n")
		r.Edit("perch.yaml", "\nnodes:", fmt.Sprintf("\n- path: overlays/%[1]s\n  nodeNames: [%[1]s]\nnodes:\n- name: %[1]s", node))
	}
	r.CommitAll("Add the etcd hosts")
	mustExecute(t, newLocalInit, "--into", r.Dir, "--from", "etcd-2="+writeExternalNode(t, "etcd-2"))
	_, err := runNodeCommand(t, r.Dir, "add etcd-4 --ip 192.0.2.24 --replaces etcd-2")
	gittest.AssertErrorContains(t, err, "give the etcd hosts one base")
	if changes := r.Git("status", "--short"); changes != "" {
		t.Errorf("files have changed:\n%s", changes)
	}
}
