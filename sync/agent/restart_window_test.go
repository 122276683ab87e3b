package agent_test

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// writeCertificate writes a certificate that is valid for a year, and was last modified ten minutes ago.
func writeCertificate(t *testing.T, file string) {
	t.Helper()
	writeCertificateFor(t, file, time.Time{}, time.Now().AddDate(1, 0, 0))
}

func writeCertificateFor(t *testing.T, file string, notBefore, notAfter time.Time) {
	t.Helper()
	pair := certtest.New(x509.Certificate{NotBefore: notBefore, NotAfter: notAfter}, nil)
	if err := os.WriteFile(file, []byte(pair.CertificatePEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(file, time.Time{}, time.Now().Add(-10*time.Minute)); err != nil {
		t.Fatal(err)
	}
}

func TestAgent_UrgentCommitOpensNoWindowForCertificateRestarts(t *testing.T) {
	s := newSite(t)
	pki := t.TempDir()
	writeCertificate(t, filepath.Join(pki, "server.crt"))
	s.RestartAfterRenewal = true
	node := &observedNode{startTimes: map[string]time.Time{"etcd.yaml": time.Now().Add(-time.Hour)}}
	s.forAgent.Node = node
	s.rebuild()
	s.fleet("allowUrgent: true\n")
	s.put("pods/etcd.yaml", fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers: [{name: etcd, image: "etcd:3.6.11", command: [etcd, --cert-file=/pki/server.crt], volumeMounts: [{name: pki, mountPath: /pki}]}]
  volumes: [{name: pki, hostPath: {path: %q}}]
`, pki))
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "-m", "Add etcd\n\nPriority: now")
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")

	s.sync(lifecycle.Confirmed)
	if restart := s.Store.LastSync().Restart; restart == nil || !strings.Contains(restart.Reason, "maintenance window") {
		t.Errorf("the pending restart is %+v, want it to wait for the window", restart)
	}
}
