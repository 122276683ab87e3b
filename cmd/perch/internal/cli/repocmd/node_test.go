package repocmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// newNodeRepository returns three imported kubeadm nodes with the graceful settings.
func newNodeRepository(t *testing.T, golden string) *gittest.Repo {
	t.Helper()
	repo := gittest.New(t)
	if err := os.CopyFS(repo.Dir, os.DirFS("../../repo/scaffold/testdata/golden/"+golden)); err != nil {
		t.Fatal(err)
	}
	repo.Edit("base/kustomization.yaml", "resources:", "components: [../components/graceful]\nresources:")
	return repo
}

func newNodeCommand(o *cli.Options) *cobra.Command {
	return NewNode(o, fleetcmd.ReadControlPlaneEndpoint)
}

func runNodeCommand(t *testing.T, dir, arguments string) (string, error) {
	t.Helper()
	var out strings.Builder
	cmd := newNodeCommand(&cli.Options{})
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(append(strings.Fields(arguments), dir))
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestNode_EditsTheRepository(t *testing.T) {
	const groups = `rollout:
  groups:
  - {name: canary, nodeSelector: {}, nodeNames: [cp-3]} # It has the fewest clients.
  - {name: main, nodeNames: [cp-1, cp-2]}
nodes:`
	for arguments, c := range map[string]struct {
		golden       string
		has, lacks   []string
		wantInOutput string
	}{
		"add cp-4 --ip 192.0.2.14": {
			golden:       "1.37",
			has:          []string{"[cp-1, cp-2, cp-3, cp-4]", ".13:2380,cp-4=https://192.0.2.14:2380\r\n", ".13:2379,https://192.0.2.14:2379\""},
			wantInOutput: "groups names only some control-plane nodes",
		},
		"add cp-4 --ip 2001:DB8::14 --replaces cp-3": {
			golden:       "1.37-ipv6",
			has:          []string{"nodeNames: [cp-4]", "::12]:2380,cp-4=https://[2001:db8::14]:2380", "::12]:2379,https://[2001:db8::14]:2379\""},
			lacks:        []string{"cp-3", "::13"},
			wantInOutput: "perch etcd remove-member cp-3",
		},
		"add cp-3 --ip 192.0.2.23 --replaces cp-3": {golden: "1.37", has: []string{"nodeNames: [cp-3]", "ip: 192.0.2.23"}, lacks: []string{"192.0.2.13"}},
		"remove cp-3": {golden: "1.37", lacks: []string{"cp-3", "192.0.2.13", "nodeSelector: {}"}, wantInOutput: "base/haproxy.cfg has the address"},
		"remove cp-1": {golden: "1.37", has: []string{"cp-1=https://192.0.2.11:2380,cp-2="}, lacks: []string{"name: cp-1", "192.0.2.11:2379"}},
	} {
		t.Run(arguments, func(t *testing.T) {
			repo := newNodeRepository(t, c.golden)
			read := func(name string) string { return readJoinFile(t, filepath.Join(repo.Dir, name)) }
			repo.Write("base/haproxy.cfg", "server cp-3 192.0.2.13:6443 check\n")
			repo.Write("perch.yaml", strings.ReplaceAll(strings.Replace(read("perch.yaml"), "\nnodes:", "\n"+groups, 1), "\n", "\r\n"))
			if output, err := runNodeCommand(t, repo.Dir, arguments); err != nil || !strings.Contains(output, c.wantInOutput) {
				t.Fatalf("got %v, want %q in\n%s", err, c.wantInOutput, output)
			}
			files := read("perch.yaml") + read("components/graceful/kustomization.yaml")
			for _, text := range append(c.has, "# It has the fewest clients.") {
				if !strings.Contains(files, text) {
					t.Errorf("%q is missing from\n%s", text, files)
				}
			}
			for _, text := range c.lacks {
				if strings.Contains(files, text) {
					t.Errorf("%q is still in\n%s", text, files)
				}
			}
		})
	}
}

func TestNode_RefusesWithoutWriting(t *testing.T) {
	const add = "add cp-4 --ip 192.0.2.14"
	for _, c := range []struct{ arguments, file, old, replacement, want string }{
		{arguments: "add cp-3 --ip 192.0.2.14", want: "already lists node cp-3"},
		{arguments: "add cp-4 --ip 192.0.2.12", want: "cp-2 already has the address"},
		{arguments: "add cp-4 --ip 2001:db8::14", want: "same IP family"},
		{arguments: "add cp-4", want: "--ip"},
		{arguments: "remove cp-4", want: "does not list node cp-4"},
		{"remove cp-1", "perch.yaml", "[cp-1, cp-2, cp-3]", "[cp-1]", "a control-plane node that stays"},
		{add, "perch.yaml", "    ip: 192.0.2.12\n", "    ip: 192.0.2.12\n    interface: eth1\n", "--var interface=VALUE"},
		{add, "perch.yaml", "nodeNames: [", "nodeNames: &all [", "anchors"},
		{add, "base/kube-apiserver.yaml", "advertise-address=${node.ip}", "advertise-address=192.0.2.11", "would get the address 192.0.2.11"},
		{add, "base/etcd.yaml", "    - --initial-cluster=${node.etcdInitialCluster}\n", "", "etcd's manifest must have"},
		{"remove cp-3", "components/graceful/kustomization.yaml", "https://192.0.2.11:2379,https://192.0.2.12:2379,", "", "would also change the Pods of node cp-1"},
	} {
		t.Run(c.want, func(t *testing.T) {
			repo := newNodeRepository(t, "1.37")
			if c.file != "" {
				repo.Edit(c.file, c.old, c.replacement)
			}
			repo.CommitAll("Adopt")
			_, err := runNodeCommand(t, repo.Dir, c.arguments)
			gittest.AssertErrorContains(t, err, c.want)
			if changes := repo.Git("status", "--short"); changes != "" {
				t.Errorf("the refusal has changed files:\n%s", changes)
			}
		})
	}
}

func TestNode_LeavesASharedComponentAlone(t *testing.T) {
	repo := newNodeRepository(t, "1.37")
	repo.Write("staging/perch.yaml", readJoinFile(t, filepath.Join(repo.Dir, "perch.yaml")))
	repo.Write("staging/base/kustomization.yaml", "resources: [../../base]\n")
	repo.CommitAll("Add staging")
	for _, dir := range []string{".", "staging"} {
		_, err := runNodeCommand(t, filepath.Join(repo.Dir, dir), "remove cp-3")
		gittest.AssertErrorContains(t, err, "components/graceful/kustomization.yaml would also change")
	}
}

func TestNode_PrintsAJoinThatTheAPIServersAllow(t *testing.T) {
	for flag, want := range map[string]string{
		"--anonymous-auth=true":  "kubeadm token create --print-join-command",
		"--anonymous-auth=false": "cp-4# kubeadm join --discovery-file /root/discovery.conf --control-plane",
	} {
		repo := newNodeRepository(t, "1.37")
		repo.Edit("base/kube-apiserver.yaml", "    - kube-apiserver\n", "    - kube-apiserver\n    - "+flag+"\n")
		if output, err := runNodeCommand(t, repo.Dir, "add cp-4 --ip 192.0.2.14"); err != nil || !strings.Contains(output, want) {
			t.Errorf("got %v, want %q in\n%s", err, want, output)
		}
	}
}
