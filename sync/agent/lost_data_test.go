package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const joiningMemberPod = `apiVersion: v1
kind: Pod
metadata: {name: proxy}
spec:
  containers:
  - name: a
    image: a:1
    command: [etcd, --name=cp-3, --data-dir=/data, --initial-cluster-state=existing]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: %q}}]
`

func TestAgent_AdvisesOnAMemberWithoutData(t *testing.T) {
	wal := filepath.Join(t.TempDir(), "member", "wal")
	s := &starvedSite{twoPodSite: newTwoPodSite(t)}
	s.forAgent.Node = s
	s.put("pods/proxy/pod.yaml", fmt.Sprintf(joiningMemberPod, strings.TrimSuffix(wal, "/member/wal")))
	s.pushReadme()
	s.sync(lifecycle.Confirmed)

	s.wasKilled = true
	s.wantSuspicionAfter(0, true) // The commit may be what has deleted the data.
	advice := s.wantWarning(state.WarningPod, true)
	if !strings.Contains(advice, "`perch etcd remove-member cp-3`") || strings.Contains(advice, "git revert") {
		t.Errorf("without data, the warning is %q", advice)
	}

	if err := os.MkdirAll(wal, 0o700); err != nil {
		t.Fatal(err)
	}
	s.wantSuspicionAfter(0, true)
	if advice := s.wantWarning(state.WarningPod, true); !strings.Contains(advice, "git revert") {
		t.Errorf("with data, the warning is %q", advice)
	}
}
