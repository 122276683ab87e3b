//go:build vm

package virtualmachine

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/vm"
)

func TestMachine_RunsPerch(t *testing.T) {
	m := startMachine(t, vm.Options{HasSELinux: true})
	m.step("the Pods are adopted", m.adopt)
	m.step("a bad commit is rolled back", m.rollBack)
	m.step("another user takes the directories", m.loseDirectories)
	m.step("a ConfigMap is labeled for containers", func(*testing.T) {
		m.setMessage("hello")
		m.Run("perch sync --wait")
		m.wantMessage("hello")
		m.wantLabels(volumesDir, volumesDir+"/*/message")
	})
	m.step("a memory limit is rehearsed", m.rehearseMemoryLimit)
	m.step("a change continues after a reboot", m.rebootDuringChange)
	m.step("a restore labels what it creates", m.restoreLabels)
}

func (m machine) adopt(t *testing.T) {
	t.Helper()
	etcd, app := m.findProcess("etcd"), m.findProcess("app")
	m.wantOutput("cat "+etcd+"/cgroup", true, "0::/kubepods.slice/") // This is cgroup v2 with the systemd driver.
	if output := m.setUp(); !strings.Contains(output, "No Pod was restarted") || strings.Contains(output, "CAP_DAC_OVERRIDE") {
		t.Errorf("want an adoption without a further capability:\n%s", output)
	}
	if m.findProcess("etcd") != etcd || m.findProcess("app") != app {
		t.Error("a Pod has restarted")
	}
	// An emulated kubelet may answer any one command too late, so both checks read the same output.
	m.Await("perch status >/run/status; grep -E '^Health: +healthy' /run/status")
	if output := m.Run("cat /run/status"); strings.Contains(output, "\nPods:") || strings.Contains(output, "\nWarning:") {
		t.Errorf("the status suggests a problem:\n%s", output)
	}
}

func (m machine) rollBack(t *testing.T) {
	t.Helper()
	m.edit("app.yaml", "[app]", "[app, --crash]")
	m.wantOutput("perch sync --wait", false, "crash-looping")
	m.Run(": > /dev/tcp/127.0.0.1/8080")
	if current := m.status(); len(current.Rejected) != 1 || current.InProgress != nil {
		t.Errorf("got the rejections %+v and the change %+v, want one finished rollback", current.Rejected, current.InProgress)
	}
	m.edit("app.yaml", "[app, --crash]", "[app]")
}

// loseDirectories does what every run of Kubespray does.
func (m machine) loseDirectories(t *testing.T) {
	t.Helper()
	const directories = "/etc/kubernetes " + manifestDir
	m.Run("chown 999 " + directories + "; chmod 755 " + directories + "; perch sync --wait")
	m.wantOutput("perch status", true, "Warning: the agent cannot write to its kubelet.staticPodPath")
	m.wantOutput("perch check", false, manifestDir+" is not writable by the agent")
	m.wantOutput("perch setup --dry-run; test ! -e /etc/systemd/system/perch.service.d", true, "add CAP_DAC_OVERRIDE")
	m.wantOutput("perch setup", true, "add CAP_DAC_OVERRIDE")
	m.wantOutput("perch setup", true, "No changes.")
	if warnings := m.status().LastSync.Warnings; len(warnings) > 0 {
		t.Errorf("the warnings %+v remain", warnings)
	}
}

func (m machine) wantLabels(patterns ...string) {
	m.T.Helper()
	for line := range strings.Lines(m.Run("stat -c '%C %n' " + strings.Join(patterns, " "))) {
		if !strings.Contains(line, ":container_file_t:") {
			m.T.Errorf("got %q, want the type container_file_t", line)
		}
	}
}

func (m machine) rehearseMemoryLimit(t *testing.T) {
	t.Helper()
	etcd := m.findProcess("etcd")
	m.edit("etcd.yaml", "    command:\n", "    resources: {limits: {memory: 8Mi}}\n    command:\n")
	m.wantOutput("perch sync --wait", false, "killed under its new memory limit of 8Mi")
	m.Run("test -d " + etcd)
	m.edit("etcd.yaml", "8Mi", "512Mi")
	m.Run("perch sync --wait")
	if rehearsal := m.status().Rehearsal; rehearsal == nil || len(rehearsal.Inconclusive) > 0 {
		t.Errorf("got the rehearsal %+v, want one that has passed", rehearsal)
	}
	m.wantOutput("cat /sys/fs/cgroup$(cut -d: -f3 "+m.findProcess("etcd")+"/cgroup)/memory.max", true, "536870912")
}

func (m machine) rebootDuringChange(t *testing.T) {
	t.Helper()
	m.setMessage("again")
	m.awaitFileEvent(manifestDir, "app.yaml", "perch sync")
	m.Reboot()
	m.Await("systemctl is-active perch")
	for {
		output := m.Run("perch status")
		if strings.Contains(output, "stopped during the change") {
			t.Fatalf("the status shows the shutdown as an error:\n%s", output)
		}
		if m.status().InProgress == nil {
			break
		}
	}
	m.wantMessage("again")
	m.wantLabels(volumesDir + "/*/message")
}

func (m machine) restoreLabels(t *testing.T) {
	t.Helper()
	m.Run("chcon -t container_file_t /etc/kubernetes/license; perch etcd backup; cp $(ls /var/lib/perch/backups/*.tar.zst | tail -n 1) /root/backup.tar.zst")
	m.Run("systemctl stop perch; rm " + manifestDir + "/*")
	m.Await("! grep -qsxE 'etcd|app' /proc/[0-9]*/comm")
	m.Run("rm -r /var/lib/etcd /var/lib/perch/* /etc/kubernetes/perch /etc/kubernetes/license")
	// The snapshot has no Kubernetes objects, which a drill would look for.
	if output := m.Run("perch etcd restore /root/backup.tar.zst --yes --ignore-drill"); strings.Contains(output, "chcon") {
		t.Errorf("the restore asks for a manual step:\n%s", output)
	}
	m.wantLabels("/var/lib/etcd", "/var/lib/etcd/member/snap/db", "/etc/kubernetes/license", volumesDir, volumesDir+"/*/message")
	if label := m.Run("stat -c %C " + manifestDir + "/etcd.yaml"); strings.Contains(label, "container_file_t") {
		t.Errorf("a manifest has the label %s, which lets containers write to it", label)
	}
}
