package agent_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// fragmentedEtcd is a database that asks for a restart of the named Pod.
type fragmentedEtcd string

func (f fragmentedEtcd) ReadDataStatus() agent.DataStatus {
	return agent.DataStatus{PodToDefragment: string(f)}
}
func (fragmentedEtcd) RecordDefragmentation() error { return nil }

func TestAgent_StartsNoRestartForAChangedCA(t *testing.T) {
	for name, test := range map[string]struct {
		flag        string
		data        fragmentedEtcd
		wantRestart bool
	}{
		"a leaf":                     {"cert-file", "", true},
		"a CA":                       {"trusted-ca-file", "", false},
		"a defragmentation":          {"log-outputs", "kube-system/etcd", true},
		"a CA and a defragmentation": {"trusted-ca-file", "kube-system/etcd", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			pki := t.TempDir()
			// The certificate is younger than the Pod.
			writeCertificateFor(t, filepath.Join(pki, "file"), time.Now().Add(-time.Minute), time.Now().AddDate(1, 0, 0))
			s.RestartAfterRenewal = true
			s.forAgent.Node = &observedNode{startTimes: map[string]time.Time{"etcd.yaml": time.Now().Add(-time.Hour)}}
			s.forAgent.Data = test.data
			s.rebuild()
			s.fleet("allowUrgent: true\n") // The closed window keeps a restart pending.
			s.put("pods/etcd.yaml", fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers: [{name: etcd, image: "etcd:3.6.11", command: [etcd, --%s=/pki/file], volumeMounts: [{name: pki, mountPath: /pki}]}]
  volumes: [{name: pki, hostPath: {path: %q}}]
`, test.flag, pki))
			s.git(s.tree, "add", "-A")
			s.git(s.tree, "commit", "-q", "-m", "Add etcd\n\nPriority: now")
			s.git(s.tree, "push", "-q", "origin", "HEAD:main")
			s.sync(lifecycle.Confirmed)
			s.sync(lifecycle.Unchanged)

			if restart := s.Store.LastSync().Restart; (restart != nil) != test.wantRestart {
				t.Errorf("the pending restart is %+v, want one: %t", restart, test.wantRestart)
			}
			const advice = "`perch restart --pod kube-system/etcd` when the rotation"
			if warning := s.wantWarning(state.WarningCertificates, !test.wantRestart); !test.wantRestart && !strings.Contains(warning, advice) {
				t.Errorf("the warning is %q, want %q in it", warning, advice)
			}
		})
	}
}
