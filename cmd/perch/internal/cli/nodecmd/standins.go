package nodecmd

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// printStandIns prints the static Pods that stand in for regular Pods.
func (v statusView) printStandIns() {
	if v.LastSync == nil {
		return
	}
	label := "Stand-ins"
	for _, s := range v.LastSync.StandIns {
		text, color := v.describeStandIn(s)
		v.PrintColoredField(label, text, color)
		label = ""
	}
}

func (v statusView) describeStandIn(s state.StandIn) (string, terminal.ColorFunc) {
	switch {
	case s.Problem != "":
		return s.Pod + " for " + s.Selector + ": " + s.Problem, v.colors.Red
	case s.Running && v.isStandInUnhealthy(s):
		return s.Pod + " is standing in for " + s.Selector + " and is unhealthy. Push a fix, and run `systemctl restart kubelet` once it is applied: " +
			"a kubelet that started without its API server does not terminate Pods", v.colors.Red
	case s.Running:
		return s.Pod + " is standing in for " + s.Selector + " until the regular Pod is back", v.colors.Yellow
	default:
		return s.Pod + " is ready to stand in for " + s.Selector, terminal.NoColor
	}
}

func (v statusView) isStandInUnhealthy(s state.StandIn) bool {
	if v.Live == nil {
		return false
	}
	return slices.ContainsFunc(v.Live.Pods, func(pod health.PodReport) bool {
		return pod.Pod == s.Pod && formatReadiness(pod) == "no"
	})
}
