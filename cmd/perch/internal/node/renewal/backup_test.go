package renewal

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// wantCopy checks the previous version of a credential in the backup.
func (n *testNode) wantCopy(name string, want version) {
	n.Helper()
	c := n.find(name)
	if got, err := c.loadFrom(listCopies(backup{dir: n.options.BackupDir}.previousDir(), c)); err != nil || !got.isEqual(want) {
		n.Errorf("the backup lacks the previous version of %s: %v", name, err)
	}
}

func (n *testNode) wantNoCopy(name string) {
	n.Helper()
	if copies, err := filepath.Glob(filepath.Join(n.options.BackupDir, "*", "*_"+name)); err != nil || len(copies) > 0 {
		n.Errorf("got the copies %q and the error %v", copies, err)
	}
}

// interrupt leaves the backup as a run does that is killed while kubeadm is running.
func (n *testNode) interrupt() backup {
	b := backup{dir: n.options.BackupDir}
	r := &runner{credentials: listCredentials(n.options.CertificateDir, n.options.kubeconfigDir)}
	n.check(os.MkdirAll(b.dir, 0o700))
	n.check(b.create(r.loadTargets()))
	return b
}

func TestBackup_KeepsPreviousVersions(t *testing.T) {
	t.Run("a later run replaces only the copies of the files that it renews", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withDueDate)
		n.install("admin.conf", withDueDate)
		server := n.load("apiserver")
		admin := n.load("admin.conf")
		n.prepare("apiserver")
		n.prepare("admin.conf", withOtherKeyType)
		n.run("key type")
		n.wantNoCopy("admin.conf")
		n.prepare("admin.conf")
		n.run("")
		n.wantCopy("apiserver", server)
		n.wantCopy("admin.conf", admin)
	})
}

func TestBackup_ForgetsRemovedCredentials(t *testing.T) {
	t.Run("super-admin.conf is copied only during a renewal", func(t *testing.T) {
		n := newTestNode(t)
		n.install(superAdminKubeconfig, withDueDate)
		next := n.prepare(superAdminKubeconfig)
		n.run("")
		n.wantCertificate(superAdminKubeconfig, next)
		n.wantNoCopy(superAdminKubeconfig)
	})
	for _, name := range []string{superAdminKubeconfig, "admin.conf"} {
		for _, dir := range []string{"incomplete", "pending", "previous"} {
			t.Run("a removed "+name+" is deleted from "+dir+" although nothing is due", func(t *testing.T) {
				n := newTestNode(t)
				n.install("apiserver")
				n.install(name)
				if b := n.interrupt(); dir != "pending" {
					n.check(os.Rename(b.pendingDir(), filepath.Join(b.dir, dir)))
				}
				n.check(os.Remove(n.path(name)))
				n.run("")
				n.wantNoCopy(name)
				if !isMissing(n.path(name)) {
					t.Error("the file has been restored")
				}
			})
		}
	}
}

func TestBackup_RepairsAnInterruptedRun(t *testing.T) {
	for name, tt := range map[string]struct {
		change     func(*testNode, backup)
		isRestored bool
	}{
		"a truncated key is restored":  {func(n *testNode, _ backup) { n.write("kubernetes/pki/apiserver.key", "") }, true},
		"another key type is restored": {func(n *testNode, _ backup) { n.install("apiserver", withOtherKeyType) }, true},
		"another lifetime is restored": {func(n *testNode, _ backup) { n.install("apiserver", withValidity(90*day, 90*day)) }, true},
		"a correct renewal is kept":    {func(n *testNode, _ backup) { n.install("apiserver") }, false},
		"an operator's certificate is kept": {func(n *testNode, _ backup) {
			n.install("apiserver", func(r *request) { r.issuer = n.newCA("company") })
		}, false},
		"an operator's later renewal is kept": {func(n *testNode, b backup) {
			n.check(os.Chtimes(b.pendingDir(), time.Time{}, time.Now().Add(-time.Hour)))
			n.install("apiserver", withOtherKeyType)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.install("apiserver")
			before := n.load("apiserver")
			b := n.interrupt()
			tt.change(n, b)
			result := n.run("")
			if n.load("apiserver").isEqual(before) != tt.isRestored || (len(result.Restored) > 0) != tt.isRestored {
				t.Errorf("got the restored files %q", result.Restored)
			}
			if !tt.isRestored {
				n.wantCopy("apiserver", before)
			}
			if !isMissing(b.pendingDir()) {
				t.Error("the backup is still pending")
			}
		})
	}
}
