//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// restartTasks replaces a reboot and a restart of the kubelet with a request to the test, because the nodes have no systemd.
const restartTasks = `- ansible.builtin.shell: touch {{ request }}; while [ -e {{ request }} ]; do sleep 0.2; done
`

// unpackTasks replaces the download of the kubelet's package.
const unpackTasks = `- ansible.builtin.command: cp {{ new_kubelet }} {{ maintenance_unpack_dir }}/kubelet
`

// ansibleConfig keeps Ansible from taking CPU time from the nodes while it waits.
const ansibleConfig = `[defaults]
display_skipped_hosts = false
internal_poll_interval = 0.02
[connection]
pipelining = true
`

// ansible runs the example playbooks. It reaches a node through a Python interpreter in that node's namespaces.
type ansible struct {
	*world
	dir string
	// moreArgs are passed to every playbook.
	moreArgs []string
}

// newAnsible writes the inventory. A node has perch if it has an agent.
func (w *world) newAnsible(ctx context.Context) *ansible {
	w.t.Helper()
	a := &ansible{world: w, dir: w.t.TempDir()}
	kubectl, err := built.Kubectl()
	err = errors.Join(err, a.write("ansible.cfg", ansibleConfig), a.write("restart.yaml", restartTasks))
	err = errors.Join(err, a.write("install.yaml", "- ansible.builtin.command: kubeadm version\n"))
	err = errors.Join(err, a.write("unpack.yaml", unpackTasks))
	hosts := map[string]any{}
	for _, m := range w.Nodes {
		bin := filepath.Join(a.dir, m.Name)
		python := fmt.Sprintf("#!/bin/sh\nPATH=%s:/usr/sbin:/usr/bin exec %s /usr/bin/python3 \"$@\"\n", bin, m.EnterCommand())
		err = errors.Join(err, os.Mkdir(bin, 0o700), a.write(m.Name+"/python", python), os.Symlink(kubectl, bin+"/kubectl"), os.Symlink(m.Kubeadm(), bin+"/kubeadm"))
		if m.Agent() != nil {
			err = errors.Join(err, a.write(m.Name+"/perch", "#!/bin/sh\nexec "+strings.Join(m.Agent().Command(), " ")+" \"$@\"\n"))
		} else {
			err = errors.Join(err, a.write(m.Name+"/perch", "#!/bin/sh\nexit 127\n")) // This hides a perch of the test machine.
		}
		hosts[m.Name] = map[string]string{"ansible_python_interpreter": bin + "/python", "request": a.requestFile(m), "maintenance_node_name": m.Name}
	}
	inventory, encodeErr := json.Marshal(map[string]any{"all": map[string]any{"hosts": hosts, "vars": map[string]any{
		"ansible_connection":                   "local",
		"ansible_become":                       false,
		"maintenance_kubeconfig":               w.Kubeconfig,
		"maintenance_timeout_seconds":          600,
		"maintenance_ignored_preflight_errors": []string{"SystemVerification", "ImagePull", "CoreDNSUnsupportedPlugins", "CoreDNSMigration"},
		"maintenance_install_tasks":            filepath.Join(a.dir, "install.yaml"),
		"maintenance_unpack_kubelet_tasks":     filepath.Join(a.dir, "unpack.yaml"),
		"new_kubelet":                          filepath.Join(filepath.Dir(w.Nodes[0].Kubeadm()), "kubelet"),
		"maintenance_reboot_tasks":             filepath.Join(a.dir, "restart.yaml"),
		"maintenance_restart_kubelet_tasks":    filepath.Join(a.dir, "restart.yaml"),
	}}})
	if err := errors.Join(err, encodeErr, a.write("inventory.json", string(inventory)), ctx.Err()); err != nil {
		w.t.Fatal(err)
	}
	return a
}

func (a *ansible) write(name, content string) error {
	return os.WriteFile(filepath.Join(a.dir, name), []byte(content), 0o700) //nolint:gosec // Some of the files are programs.
}

func (a *ansible) requestFile(m *cluster.Member) string {
	return filepath.Join(a.dir, m.Name, "restart")
}

// serveRestarts calls restart whenever a playbook asks for it, until stop is called.
func (a *ansible) serveRestarts(ctx context.Context, restart func(*cluster.Member) error) (stop func()) {
	t := a.t
	return wait.Go(ctx, func(ctx context.Context) {
		for wait.Sleep(ctx, 200*time.Millisecond) {
			for _, m := range a.Nodes {
				if _, err := os.Stat(a.requestFile(m)); err != nil {
					continue
				}
				a.Say("%s: the playbook restarts it", m.Name)
				if err := errors.Join(restart(m), os.Remove(a.requestFile(m))); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

// play runs a playbook. Canceling ctx kills it with its tasks.
func (a *ansible) play(ctx context.Context, playbook string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, "ansible-playbook", append([]string{"-i", filepath.Join(a.dir, "inventory.json"), playbook}, args...)...) //nolint:gosec // The arguments are the test's.
	command.Args = append(command.Args, a.moreArgs...)
	command.Dir = "../../../examples/ansible"
	command.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_CONFIG="+filepath.Join(a.dir, "ansible.cfg"), "ANSIBLE_HOME="+filepath.Join(a.dir, "home"))
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	started := time.Now()
	output, err := command.CombinedOutput()
	a.Say("%s %s took %.0f s", playbook, strings.Join(args, " "), time.Since(started).Seconds())
	return string(output), err
}

func (a *ansible) mustPlay(ctx context.Context, playbook string, args ...string) string {
	a.t.Helper()
	output, err := a.play(ctx, playbook, args...)
	if err != nil {
		a.t.Fatalf("%s: %v\n%s", playbook, err, output)
	}
	return output
}

func (a *ansible) kubectl(ctx context.Context, args ...string) string {
	a.t.Helper()
	first := a.Nodes[0]
	output, err := first.Do(ctx, append([]string{filepath.Join(a.dir, first.Name, "kubectl"), "--kubeconfig", a.Kubeconfig}, args...)...)
	if err != nil {
		a.t.Fatal(err)
	}
	return output
}

// wantOnlyCordoned checks that a playbook has left no mark and no maintenance, and that only the operator's node is cordoned.
func (a *ansible) wantOnlyCordoned(ctx context.Context, name string) {
	a.t.Helper()
	if got := a.kubectl(ctx, "get", "nodes", "--field-selector=spec.unschedulable=true", "--output=jsonpath={.items[*].metadata.name}"); got != name {
		a.t.Errorf("got the cordoned nodes %q, want %q", got, name)
	}
	if objects := a.kubectl(ctx, "get", "nodes", "--output=json"); strings.Contains(objects, "perch/cordoned") {
		a.t.Error("a Node still has the playbook's annotation")
	}
	for _, m := range a.Nodes {
		if m.Agent() == nil {
			continue
		}
		if status, err := m.Do(ctx, m.Agent().Command("status")...); strings.Contains(status, "Maintenance:") || err != nil {
			a.t.Errorf("%s: %v\n%s", m.Name, err, status)
		}
	}
}

// wantFailure checks that a playbook has failed, and has printed all texts.
func (a *ansible) wantFailure(output string, err error, texts ...string) {
	a.t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(output, text) {
			a.t.Errorf("got %v, want a failure with %q:\n%s", err, text, output)
			return
		}
	}
}
