package nodecmd

import (
	"slices"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// standIns shows the static Pods that stand in for normal ones.
func (v view) standIns() {
	if v.LastSync == nil {
		return
	}
	name := "Stand-ins"
	for _, s := range v.LastSync.StandIns {
		text, paint := s.Pod+" is ready to stand in for "+s.For, func(text string) string { return text }
		switch {
		case s.Problem != "":
			text, paint = s.Pod+" for "+s.For+": "+s.Problem, v.paint.Red
		case s.Runs && v.isUnhealthy(s):
			text, paint = s.Pod+" runs instead of "+s.For+", and is unhealthy: push a mended one; a kubelet that has started without its API server ends no Pod, "+
				"so restart it once that is in place (systemctl restart kubelet)", v.paint.Red
		case s.Runs:
			text, paint = s.Pod+" runs instead of "+s.For+", until that is back", v.paint.Yellow
		}
		v.Painted(name, text, paint)
		name = ""
	}
}

func (v view) isUnhealthy(s state.StandIn) bool {
	return v.Now != nil && slices.ContainsFunc(v.Now.Pods, func(pod health.PodReport) bool { return pod.Pod == s.Pod && readiness(pod) == "no" })
}
