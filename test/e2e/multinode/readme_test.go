//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

const exampleURL = "https://git.example.com/fleet.git"

// etcdContainerPattern matches the lines of etcd in the result of describeContainers.
var etcdContainerPattern = regexp.MustCompile(`(?m)^etcd-.*$`)

// adoption is a kubeadm cluster without perch, a Git server with an empty repository, and an operator's laptop.
type adoption struct {
	*world
	repository *gittest.Repo
	url        string
	// laptop is the operator's home directory.
	laptop string
	// bin holds each node's directory of executables.
	bin map[*cluster.Member]string
}

// TestREADME_AdoptsThreeNodes runs the README's commands with every default. Only the URL, ssh, sudo and systemctl are
// replaced. The tests in test/e2e/packages cover the real systemd.
func TestREADME_AdoptsThreeNodes(t *testing.T) {
	blocks := readAdoptionCommands(t)
	createRepository, setUpNode, pushChange := blocks[0], blocks[1], blocks[2]
	if lines := strings.Count(setUpNode, "\n"); lines != 1 {
		t.Fatalf("the README has %d commands for each node, want one", lines)
	}
	ctx := limit(t, 18*time.Minute)
	a := newAdoptionWith(ctx, t, cluster.Options{KubeadmProbes: true})
	a.run("adopts without a restart", func(t *testing.T) { a.adopt(ctx, t, createRepository, setUpNode) })
	a.run("rolls out to one node at a time", func(t *testing.T) { a.rollOut(ctx, t, pushChange) })
	a.run("refuses a misspelled flag", func(t *testing.T) { a.refuseMistake(ctx, t) })
}

func (a *adoption) adopt(ctx context.Context, t *testing.T, createRepository, setUpNode string) {
	before := a.describeContainers(ctx)
	a.runOnLaptop(ctx, ".", createRepository)
	a.runOnNode(ctx, a.Nodes[0], strings.TrimSpace(setUpNode)+" --dry-run", "create ClusterRoleBinding perch-node-cp-1", "would be started")
	if err := a.Do(ctx, "GET", "/api/v1/namespaces/perch-system", nil, nil); err == nil {
		t.Error("the dry run created the namespace")
	}
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, setUpNode, "The agent is running. No Pod was restarted.", "PASS  coordination", "3 members healthy")
	}
	a.awaitCommit(ctx, a.readHead(), time.Minute)
	a.runOnNode(ctx, a.Nodes[0], setUpNode, "No changes.")
	a.enrollFromLaptop(ctx, a.Nodes[2], setUpNode)
	if after := a.describeContainers(ctx); after != before {
		t.Errorf("the adoption restarted containers:\n%s\nbecame\n%s", before, after)
	}
}

func (a *adoption) readHead() string { return strings.TrimSpace(a.repository.Git("rev-parse", "main")) }

func (a *adoption) rollOut(ctx context.Context, t *testing.T, pushChange string) {
	listMembers := func() []string { return etcdContainerPattern.FindAllString(a.describeContainers(ctx), -1) }
	members := listMembers()
	observers := a.Observe()
	fewestBackends := a.watchBackends()
	a.runOnLaptop(ctx, "fleet", pushChange)
	a.awaitCommit(ctx, a.readHead(), 12*time.Minute)
	if fewest := fewestBackends(); fewest < 2 {
		t.Errorf("the load balancer had only %d backends, want at least 2", fewest)
	}
	observers.Stop(t)
	a.oneByOne(observers)
	for _, m := range a.Nodes {
		if count := strings.Count(a.readAgentLog(m), "acquired rollout slot"); count != 1 {
			t.Errorf("%s acquired a rollout slot %d times, want once", m.Name, count)
		}
		a.runOnNode(ctx, m, "cat /etc/kubernetes/manifests/kube-apiserver.yaml", "--shutdown-watch-termination-grace-period=2s",
			"--shutdown-delay-duration=3s", "--etcd-servers=https://127.0.0.1:2379")
		for _, component := range cluster.Components[1:] {
			a.runOnNode(ctx, m, "cat /etc/kubernetes/manifests/"+component+".yaml", "failureThreshold: 250")
		}
	}
	if after := listMembers(); len(after) != len(a.Nodes) || !slices.Equal(after, members) {
		t.Errorf("etcd ran in the containers %q, and now runs in %q", members, after)
	}
	a.runOnNode(ctx, a.Nodes[1], "perch check", "PASS  agent", ", 0 failed")
}

// enrollFromLaptop repeats the setup of a node that has neither a grant nor an admin kubeconfig, and runs the command
// that it prints.
func (a *adoption) enrollFromLaptop(ctx context.Context, m *cluster.Member, setUpNode string) {
	a.t.Helper()
	if err := a.Do(ctx, "DELETE", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/perch-node-"+m.Name, nil, nil); err != nil {
		a.t.Fatal(err)
	}
	a.runOnNode(ctx, m, "mv /etc/kubernetes/admin.conf /etc/kubernetes/admin.hidden")
	a.await(time.Minute, "perch check reports the missing grant", func() bool {
		output, err := a.tryOnNode(ctx, m, "perch check")
		return err != nil && strings.Contains(output, "is not enrolled")
	})
	output := a.runOnNode(ctx, m, setUpNode, "until a cluster administrator enrolls it")
	lines := strings.Split(strings.TrimSpace(output), "\n")
	a.runOnLaptop(ctx, ".", lines[len(lines)-1])
	a.await(time.Minute, "perch check passes again", func() bool {
		_, err := a.tryOnNode(ctx, m, "perch check")
		return err == nil
	})
	a.runOnNode(ctx, m, "perch setup --kubeconfig /etc/kubernetes/admin.hidden", "to kubernetes.servers", "restart perch.service", "No Pod was restarted.")
}

func readAdoptionCommands(t *testing.T) (blocks []string) {
	return manual.Blocks(t, "README.md", "Adopt a kubeadm cluster", "sh")
}

// kubeadmBindings holds the bindings with which kubeadm init authorizes admin.conf, and the API server's requests to kubelets.
const kubeadmBindings = `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "kubeadm:cluster-admins"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "kubeadm:cluster-admins"}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "kubeadm:apiserver-kubelet-client"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: kube-apiserver-kubelet-client}]
`

func newAdoption(ctx context.Context, t *testing.T) *adoption {
	t.Helper()
	return newAdoptionWith(ctx, t, cluster.Options{})
}

// newAdoptionWith is like newAdoption, for a cluster with further options.
func newAdoptionWith(ctx context.Context, t *testing.T, options cluster.Options) *adoption {
	t.Helper()
	a := newUnpreparedAdoption(t, options)
	for _, m := range a.Nodes {
		a.prepareNode(ctx, m)
	}
	if err := a.AwaitWell(ctx); err != nil {
		t.Fatal(err)
	}
	if err := a.MarkControlPlanes(ctx); err != nil {
		t.Fatal(err)
	}
	a.await(time.Minute, "admin.conf is authorized", func() bool { return a.Apply(ctx, []byte(kubeadmBindings)) == nil })
	return a
}

// newUnpreparedAdoption starts the Git server, and nodes that have neither a control plane nor perch.
func newUnpreparedAdoption(t *testing.T, options cluster.Options) *adoption {
	t.Helper()
	options.Kubeadm = true
	a := &adoption{
		world:      &world{t: t, Cluster: cluster.Start(t, options)},
		repository: gittest.New(t),
		laptop:     t.TempDir(),
		bin:        map[*cluster.Member]string{},
	}
	a.repository.Git("config", "http.receivepack", "true")
	a.repository.Git("config", "receive.denyCurrentBranch", "ignore")
	a.url, _ = a.repository.Serve(a.Switch.IP)
	t.Cleanup(func() {
		for _, m := range a.Nodes {
			if t.Failed() {
				t.Logf("agent log of %s:\n%s", m.Name, a.readAgentLog(m))
			}
		}
	})
	return a
}

// prepareNode starts kubeadm's control plane with kubeadm's paths, and installs perch.
func (a *adoption) prepareNode(ctx context.Context, m *cluster.Member) {
	a.t.Helper()
	manifests, err := m.Manifests(ctx)
	if err != nil {
		a.t.Fatal(err)
	}
	paths := strings.NewReplacer(m.KubeconfigDir, "/etc/kubernetes", m.EtcdDataDir, "/var/lib/etcd")
	for name, content := range manifests {
		if err := m.WriteManifest(name, []byte(paths.Replace(string(content)))); err != nil {
			a.t.Fatal(err)
		}
	}
	if a.bin[m], err = m.InstallPerch(perch); err != nil {
		a.t.Fatal(err)
	}
	// The node's /etc is a copy of this machine's. The sleeping process represents the SSH server, whose namespaces a session enters.
	a.runOnNode(ctx, m, "rm -rf /etc/perch; mkdir /etc/perch; perch config defaults > /etc/perch/perch.yaml; systemctl enable perch\n"+
		"sleep infinity > /dev/null 2>&1 & echo $! > "+filepath.Join(a.laptop, m.Name+".pid"))
}

// replaceURL points documented commands at the Git server of the test, which has no TLS.
func (a *adoption) replaceURL(commands string) string {
	const setup = "perch setup --url "
	return strings.NewReplacer(setup+exampleURL, setup+a.url+" --insecure-http", exampleURL, a.url).Replace(commands)
}

// runOnLaptop runs commands outside of the nodes, in a directory that is relative to the operator's home.
func (a *adoption) runOnLaptop(ctx context.Context, dir, commands string) string {
	a.t.Helper()
	// The nodes share this machine's home directories, so a session starts in a directory that only its node has.
	const prelude = `ssh() {
  [ "$1" != -t ] || shift
  nsenter -t "$(cat "$HOME/$1.pid")" -m -n sh -c 'sudo() { "$@"; }; cd /etc/perch; '"${*:2}"
}
`
	laptop := testutil.Isolated(a.t, filepath.Join(a.laptop, dir), "HOME="+a.laptop, "KUBECONFIG="+a.Kubeconfig, testutil.Path(a.bin[a.Nodes[0]]),
		"GIT_AUTHOR_NAME=ada", "GIT_COMMITTER_NAME=ada", "EMAIL=ada@example.com")
	output := laptop.WithContext(ctx).Script(prelude + a.replaceURL(commands)).Want(0)
	a.Say("laptop$ %s\n%s", strings.TrimSpace(commands), output)
	return output
}

// runOnNode runs commands that must succeed and print the given texts.
func (a *adoption) runOnNode(ctx context.Context, m *cluster.Member, commands string, want ...string) string {
	a.t.Helper()
	output, err := a.tryOnNode(ctx, m, commands)
	if err != nil {
		a.t.Fatalf("%s: %s: %v", m.Name, commands, err)
	}
	if strings.HasPrefix(strings.TrimPrefix(commands, "sudo "), "perch ") {
		a.Say("%s$ %s\n%s", m.Name, strings.TrimSpace(commands), output)
	}
	for _, text := range want {
		if !strings.Contains(output, text) {
			a.t.Errorf("%s: the output of %q lacks %q", m.Name, commands, text)
		}
	}
	return output
}

func (a *adoption) tryOnNode(ctx context.Context, m *cluster.Member, commands string) (string, error) {
	prelude := "PATH=" + a.bin[m] + `:$PATH; sudo() { "$@"; }` + "\n"
	return m.Do(ctx, "bash", "-euo", "pipefail", "-c", prelude+a.replaceURL(commands))
}

// awaitCommit waits until every Node reports that it runs a commit.
func (a *adoption) awaitCommit(ctx context.Context, commit string, timeout time.Duration) {
	a.t.Helper()
	pending := slices.Clone(a.Nodes[:])
	a.await(timeout, fmt.Sprintf("all nodes run %.12s", commit), func() bool {
		pending = slices.DeleteFunc(pending, func(m *cluster.Member) bool {
			var node corev1.Node
			return a.Do(ctx, "GET", "/api/v1/nodes/"+m.Name, nil, &node) == nil && node.Annotations["perch/commit"] == commit
		})
		return len(pending) == 0
	})
}

// describeContainers returns a text that changes whenever a control plane Pod or container restarts.
func (w *world) describeContainers(ctx context.Context) string {
	w.t.Helper()
	return w.describeContainersOf(ctx, w.Nodes[:]...)
}

func (w *world) describeContainersOf(ctx context.Context, members ...*cluster.Member) string {
	w.t.Helper()
	var description strings.Builder
	for _, m := range members {
		pods := w.awaitContainerStatuses(ctx, m, cluster.Components...)
		for _, component := range cluster.Components {
			pod := pods[component]
			fmt.Fprintf(&description, "%s %s %s\n", pod.Name, pod.UID, pod.Status.ContainerStatuses[0].ContainerID)
		}
	}
	return description.String()
}

func (a *adoption) readAgentLog(m *cluster.Member) string {
	log, _ := os.ReadFile(filepath.Join(a.bin[m], "perch.log")) // The agent may not have started.
	return string(log)
}
