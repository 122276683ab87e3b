//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	policyv1 "k8s.io/api/policy/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestPlaybook_UpgradesAClusterInUse leaves etcd at its version, so that only the playbook's last step loads its new certificates.
func TestPlaybook_UpgradesAClusterInUse(t *testing.T) {
	useCurrentAnsible(t)
	ctx := limit(t, 45*time.Minute)
	w := startKubeadmClusterWith(ctx, t, cluster.Options{InUse: true})
	if err := w.StartWorkloads(ctx); err != nil {
		t.Fatal(err)
	}
	w.adoptKubeadmCluster(ctx)
	a := w.newAnsible(ctx)
	w.run("it says how to drain local data", func(t *testing.T) {
		if output, err := a.playUpgrade(ctx, "prepare"); err == nil || !strings.Contains(output, "maintenance_drain_args") {
			t.Errorf("got %v, want a refusal:\n%s", err, output)
		}
	})
	w.run("upgrade", func(t *testing.T) {
		a.moreArgs = []string{"-e", `{"maintenance_drain_args": ["--delete-emptydir-data", "--force"]}`} // The client Pod has no controller.
		defer wait.Go(ctx, func(ctx context.Context) { w.watchDisruptionBudget(ctx, t) })()
		a.prepareUpgrade(ctx)
		a.mergeUpgradeSteps(ctx, []string{"upgrade", "--to", node.KubernetesVersion, "--no-emulation"})
		if requests, err := w.ReadServiceRequests(); err != nil || len(requests.Failures) > 0 {
			t.Errorf("the client Pod has failed during perch's step: %v, %q", err, requests.Failures)
		}
		a.finishUpgrade(ctx)
		w.wantNoBlame(t)
		for _, m := range w.Nodes {
			if status, err := m.Do(ctx, m.Agent().Command("status")...); err != nil || strings.Contains(status, "older version of") {
				t.Errorf("%s: %v\n%s", m.Name, err, status)
			}
			if history, err := m.Do(ctx, m.Agent().Command("history")...); err != nil || !strings.Contains(history, "Restarted") {
				t.Errorf("%s has not restarted etcd for its certificates: %v\n%s", m.Name, err, history)
			}
		}
		if err := w.StartClientPod(ctx); err != nil {
			t.Error(err)
		}
	})
}

// watchDisruptionBudget fails the test if the web Pods fall below their budget, or never use it up.
func (w *world) watchDisruptionBudget(ctx context.Context, t *testing.T) {
	lowest := int32(2)
	for wait.Sleep(ctx, 250*time.Millisecond) {
		var budget policyv1.PodDisruptionBudget
		if w.Do(ctx, http.MethodGet, "/apis/policy/v1/namespaces/default/poddisruptionbudgets/web", nil, &budget) == nil {
			lowest = min(lowest, budget.Status.CurrentHealthy)
		}
	}
	if lowest != 1 {
		t.Errorf("the lowest number of healthy web Pods was %d, want 1", lowest)
	}
}

// useCurrentAnsible replaces Debian's ansible-core with conda-forge's.
func useCurrentAnsible(t *testing.T) {
	t.Helper()
	dir, err := built.Ansible()
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	for _, name := range []string{"ansible-playbook", "ansible-vault"} {
		if err := os.Symlink(filepath.Join(dir, "bin", name), filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

func TestRole_DecryptsVaultValuesInTheConfiguration(t *testing.T) {
	useCurrentAnsible(t)
	const script = `echo password >password
{ echo perch_config:; ansible-vault encrypt_string --vault-password-file password --name url secret | sed 's/^/  /'; } >variables.yaml
cat >playbook.yaml <<'END'
- hosts: localhost
  gather_facts: false
  vars_files: [variables.yaml, %q]
  vars: {perch_config_file: {content: "{{ 'drift: report' | b64encode }}"}}
  tasks: [ansible.builtin.copy: {content: "{{ perch_merged_config | to_nice_yaml }}", dest: ./perch.yaml}]
END
ansible-playbook --vault-password-file password playbook.yaml
cat perch.yaml`
	variables := filepath.Join(testutil.FindRoot(), "examples/ansible/roles/perch/vars/main.yaml")
	command := exec.CommandContext(t.Context(), "sh", "-ec", fmt.Sprintf(script, variables)) //nolint:gosec // The script is the test's.
	command.Dir = t.TempDir()
	command.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+command.Dir)
	if output, err := command.CombinedOutput(); err != nil || !strings.HasSuffix(string(output), "drift: report\nurl: secret\n") {
		t.Errorf("got %v:\n%s", err, output)
	}
}
