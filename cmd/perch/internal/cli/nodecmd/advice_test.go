package nodecmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

// Somebody else may rely on the other hold.
func TestTheAdviceIsToReleaseThePodThatIsWaitedFor(t *testing.T) {
	s := statuses["held-pod"]
	s.HeldPods = map[string]state.Hold{"kube-system/etcd": {}, "kube-system/etc": {Reason: "do not touch"}}
	if got := (statusView{Node: s}).suggestNextStep(); got != "perch release --pod kube-system/etcd" {
		t.Errorf("%q", got)
	}
	s.HeldPods = map[string]state.Hold{"kube-system/etc": {Reason: "do not touch"}}
	if got := (statusView{Node: s}).suggestNextStep(); strings.Contains(got, "release") {
		t.Errorf("%q", got)
	}
}

// A new control plane may not get healthy with its first revision.
func TestANodeWithoutAGoodRevisionIsNotSaidToHaveOne(t *testing.T) {
	s := statuses["degraded-held"]
	s.Confirmed = nil
	if got := (statusView{Node: s}).describePhase(); strings.Contains(got, "last good revision") {
		t.Errorf("%q", got)
	}
}
