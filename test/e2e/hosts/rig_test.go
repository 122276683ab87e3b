//go:build e2efleet

// Package hosts follows the manual on real machines that kubeadm has set up.
package hosts

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	page        = "docs/external-etcd.md"
	secretsPath = "/api/v1/namespaces/default/secrets"
	// quickSettings shortens the waits between two changes, and accepts the Git server of the test, which has no TLS.
	quickSettings = agenttest.Header + "source: {schedule: \"@every 5s\", insecureHTTP: true}\nhealth: {soak: 5s}\n"
)

// rig is a cluster with a fleet repository. The methods fail the test or subtest in t.
type rig struct {
	*cluster.Installation
	t   *testing.T
	git *gittest.Repo
	url string
	// managed lists the machines that run perch.
	managed []*node.Host
}

// newRig starts a cluster and imports its manifests. perch is not set up yet.
func newRig(t *testing.T, options cluster.ExternalOptions) *rig {
	t.Helper()
	options.Perch = agenttest.Perch()
	installation := cluster.StartExternal(t.Context(), t, options)
	if options.IsEtcdAService {
		return importCluster(t, installation, installation.ControlPlanes)
	}
	return importCluster(t, installation, installation.Hosts())
}

// newStackedRig starts a cluster without etcd hosts, and sets perch up on its nodes.
func newStackedRig(t *testing.T, nodes int) *rig {
	t.Helper()
	installation := cluster.StartStacked(t.Context(), t, agenttest.Perch(), nodes)
	r := importCluster(t, installation, installation.ControlPlanes)
	for _, h := range r.managed {
		r.setUp(h, "")
	}
	return r
}

func importCluster(t *testing.T, installation *cluster.Installation, managed []*node.Host) *rig {
	t.Helper()
	r := &rig{t: t, Installation: installation, git: gittest.New(t), managed: managed}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.ReadLogs(t.Context(), "perch"))
		}
	})
	r.url, _ = r.git.Serve(r.Switch.IP)
	dir, command := t.TempDir(), "perch init ."
	for _, h := range r.managed {
		archive := filepath.Join(dir, h.Name+".tar")
		r.on(h, "tar -C /etc/kubernetes/manifests -cf "+archive+" .")
		command += " --from " + archive
	}
	r.inClone(command, 0)
	r.git.CommitAll("Adopt the control plane")
	return r
}

// step runs a subtest, on which the later ones build.
func (r *rig) step(name string, run func()) {
	parent := r.t
	defer func() { r.t = parent }()
	if !parent.Run(name, func(t *testing.T) { r.t = t; run() }) {
		parent.FailNow()
	}
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) try(h *node.Host, commands string) (string, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 8*time.Minute)
	defer cancel()
	return h.Shell(ctx, commands)
}

// on runs commands that must succeed and print the given texts.
func (r *rig) on(h *node.Host, commands string, want ...string) string {
	r.t.Helper()
	output, err := r.try(h, commands)
	if err != nil {
		r.t.Fatalf("%s# %s\n%v", h.Name, commands, err)
	}
	if strings.Contains(commands, "perch ") {
		r.Say("%s# %s\n%s", h.Name, strings.TrimSpace(commands), output)
	}
	for _, text := range want {
		if !hasText(output, text) {
			r.t.Errorf("%s: the output of %q lacks %q", h.Name, commands, text)
		}
	}
	return output
}

// hasText ignores where lines are wrapped.
func hasText(output, text string) bool {
	return strings.Contains(strings.Join(strings.Fields(output), " "), text)
}

// awaitOutput repeats a command until it prints a text.
func (r *rig) awaitOutput(h *node.Host, command, want string) {
	r.t.Helper()
	for deadline := time.Now().Add(6 * time.Minute); ; time.Sleep(2 * time.Second) {
		output, _ := r.try(h, command) // Only the output counts.
		if hasText(output, want) {
			r.Say("%s# %s\n%s", h.Name, command, output)
			return
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("%s: %q does not print %q:\n%s", h.Name, command, want, output)
		}
	}
}

// inClone runs commands on an administrator's laptop. Each commit there is also a push.
func (r *rig) inClone(commands string, code int, want ...string) string {
	r.t.Helper()
	env := append([]string{"KUBECONFIG=" + r.Kubeconfig, testutil.Path(filepath.Dir(agenttest.Perch()))}, gittest.Env...)
	output := testutil.In(r.t, r.git.Dir, env...).WithContext(r.t.Context()).Script(commands).Want(code, want...)
	r.Say("laptop$ %s\n%s", commands, output)
	return output
}

// pushFlag adds a flag to the only manifest of a component.
func (r *rig) pushFlag(component, flag string) {
	r.t.Helper()
	r.pushEdit(component, "s|^    - "+component+"$|&\\n    - "+flag+"|")
}

func (r *rig) pushEdit(component, script string) {
	r.t.Helper()
	r.inClone(fmt.Sprintf(`sed -i '%s' "$(git ls-files '*/%s.yaml' ':!components')"; git commit -qam 'Change %[2]s'`, script, component), 0)
}

// awaitFleet waits for all machines but the given ones, which have no Node.
func (r *rig) awaitFleet(skipped ...*node.Host) {
	r.t.Helper()
	command := "perch fleet wait --timeout 10m"
	for _, h := range skipped {
		command += " --skip " + h.Name
	}
	r.inClone(command, 0)
}

func (r *rig) setUp(h *node.Host, settings string, want ...string) {
	r.t.Helper()
	r.on(h, cluster.WriteCommand("/etc/perch/perch.yaml", quickSettings+settings))
	r.on(h, "perch setup --url "+r.url, append(want, "No Pod was restarted")...)
}

func (r *rig) proveBackup(h *node.Host, want ...string) {
	r.t.Helper()
	r.on(h, manual.Blocks(r.t, page, "Control-plane nodes", "sh")[0], append(want, "Passed", "an API server read a Node")...)
}

// listProcesses returns a text that changes whenever etcd or an API server restarts on one of the hosts.
func (r *rig) listProcesses(hosts ...*node.Host) (all []string) {
	r.t.Helper()
	for _, h := range hosts {
		all = append(all, r.on(h, `ss -Htlnp '( sport = :2380 or sport = :6443 )' | grep -o 'pid=[0-9]*'`))
	}
	return all
}

// wantNoRestart runs a function, during which neither etcd nor an API server may restart.
func (r *rig) wantNoRestart(run func()) {
	r.t.Helper()
	before := r.listProcesses(r.Hosts()...)
	run()
	if after := r.listProcesses(r.Hosts()...); !slices.Equal(before, after) {
		r.t.Errorf("the processes %q have become %q", before, after)
	}
}

func (r *rig) createSecret(name string) {
	r.t.Helper()
	secret := corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, StringData: map[string]string{"value": name}}
	r.check(r.Do(r.t.Context(), http.MethodPost, secretsPath, secret, nil))
}

// awaitOnlySecret waits until the API serves one Secret, but none of those that were created later.
func (r *rig) awaitOnlySecret(name string) {
	r.t.Helper()
	testutil.Await(r.t, 3*time.Minute, "the API serves only the Secret "+name, func() bool {
		var list corev1.SecretList
		return r.Do(r.t.Context(), http.MethodGet, secretsPath, nil, &list) == nil && len(list.Items) == 1 && string(list.Items[0].Data["value"]) == name
	})
}

// refuseWrongKubeletCA pushes a mistake that only a temporary control plane can find.
func (r *rig) refuseWrongKubeletCA() {
	r.wantNoRestart(func() {
		r.pushFlag("kube-apiserver", "--kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt")
		r.inClone("! perch fleet wait --timeout 5m", 0, "kubelet-connection")
		r.git.Revert()
		r.awaitFleet()
	})
}

// restoreTogether starts a restore on the first host, which must print the given texts, and runs the command that it prints on the others.
func (r *rig) restoreTogether(hosts []*node.Host, restore string, want ...string) {
	first := hosts[0]
	log := filepath.Join(r.t.TempDir(), "restore.log")
	start := "trap 'touch " + log + ".done' EXIT; (" + restore + ") 2>&1 | tee " + log
	join := fmt.Sprintf(`until command=$(grep -se --join %[1]s); do [ ! -e %[1]s.done ]; sleep 1; done; eval "$command --yes"`, log)
	r.check(cluster.ForEach(hosts, func(h *node.Host) error {
		commands := join
		if h == first {
			commands = start
		}
		_, err := r.try(h, commands)
		return err
	}))
	r.Say("%s", r.on(first, "cat "+log, want...))
}
