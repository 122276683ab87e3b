//go:build vm

package virtualmachine

import (
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/vm"
)

// The tests on several nodes run the whole playbooks, but replace the three task files that need a machine. This test runs those files.
func TestMachine_RunsMaintenance(t *testing.T) {
	dir := t.TempDir()
	// The newest version is not the target, although it starts with the same digits.
	testutil.Run(t, "testdata/packages.sh", filepath.Join(dir, "apt"), "1.36.3-1.1", "1.37.1-1.1", "1.37.10-1.1").Want(0)
	testutil.Run(t, "cp", "-r", "../../../examples/kured", dir).Want(0)
	m := startMachine(t, vm.Options{DataDir: dir})
	// A node with etcd would need rollout slots, and thus an API server.
	m.Run("rm " + manifestDir + "/etcd.yaml")
	m.edit("kustomization.yaml", "etcd.yaml, ", "")
	m.Run(`echo 'deb [trusted=yes] file:/mnt/apt ./' > /etc/apt/sources.list; rm -r /var/lib/apt/lists/*
		dpkg -i /mnt/apt/*_1.36.3-*.deb; printf '%s hold\n' kubectl kubelet | dpkg --set-selections
		install /mnt/kured/perch-reboot.sh /usr/local/sbin
		cp /mnt/kured/perch-release-kured.service /etc/systemd/system; systemctl enable --no-reload perch-release-kured`)
	m.Await("! grep -qsx etcd /proc/[0-9]*/comm")
	m.setUp()
	m.step("Ansible upgrades the kubelet", m.upgradeKubelet)
	m.step("Ansible reboots", m.rebootWithAnsible)
	m.step("the script for kured reboots", m.rebootWithKuredScript)
}

// runTasks runs a task file of the example role. Ansible runs on the host, and reaches the machine over SSH.
func (m machine) runTasks(file, variables string) {
	m.T.Helper()
	ansible, err := built.Ansible() // Debian 12's version does not support the Python of Debian 13.
	if err != nil {
		m.T.Fatal(err)
	}
	testutil.In(m.T, "testdata", "LC_ALL=C.UTF-8", "ANSIBLE_CONFIG=ansible.cfg").Run(filepath.Join(ansible, "bin", "ansible-playbook"),
		"tasks.yaml", "--inventory=cp-1,", "--ssh-common-args=-F "+m.WriteSSHConfig(), "-e", "task_file="+file+" "+variables).Want(0)
}

func (m machine) upgradeKubelet(t *testing.T) {
	t.Helper()
	kubelet, app := m.findProcess("kubelet"), m.findProcess("app")
	m.Run("perch hold --slot --keep-pods --reason upgrade")
	m.runTasks("install_package", "maintenance_package=kubelet maintenance_version=v1.37.1")
	m.wantOutput(`dpkg-query -W -f '${Package} ${Version} ${Status}\n' kubectl kubelet`, true,
		"kubectl 1.36.3-1.1 hold ok installed kubelet 1.37.1-1.1 hold ok installed")
	if m.findProcess("kubelet") != kubelet {
		t.Error("the package has restarted the kubelet")
	}
	m.Run("test ! -e /usr/sbin/policy-rc.d")

	m.runTasks("restart_kubelet", "")
	m.Run("perch release --reason upgrade --wait --timeout 10m")
	m.wantOutput("cat "+m.findProcess("kubelet")+"/environ", true, "PACKAGE=1.37.1-1.1")
	m.Run("test -d " + app)
}

func (m machine) rebootWithAnsible(t *testing.T) {
	t.Helper()
	m.Run("perch hold --slot --reason reboot")
	m.runTasks("reboot_machine", "maintenance_timeout_seconds=900")
	m.AwaitBoot()
	m.Await("systemctl is-active perch-release-kured; systemctl is-active perch")
	if m.status().Held == nil {
		t.Error("the unit for kured has released another maintenance")
	}
	m.wantOutput("perch release --reason reboot --wait --timeout 10m", true, "has recovered")
	m.wantInService()
}

func (m machine) rebootWithKuredScript(t *testing.T) {
	t.Helper()
	t.Log(m.Try("/usr/local/sbin/perch-reboot.sh")) // The shutdown may end the connection first.
	m.AwaitBoot()
	m.Await("systemctl is-active perch-release-kured; systemctl is-active perch")
	m.wantOutput("journalctl -b -u perch-release-kured -o cat", true, "released: the maintenance ends")
	m.Await(`perch status -o json > /run/status; ! grep '"maintenance":' /run/status`)
	m.wantInService()
}

func (m machine) wantInService() {
	m.T.Helper()
	if current := m.status(); current.Held != nil || current.Maintenance != nil {
		m.T.Errorf("got the hold %+v and the maintenance %+v, want neither", current.Held, current.Maintenance)
	}
	m.Run(": > /dev/tcp/127.0.0.1/8080")
}
