package nodecmd

import (
	"strconv"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

func (v view) pods() {
	if v.Now == nil {
		return
	}
	if len(v.Now.Pods) == 0 {
		v.Printf("\nNo static Pods are in place.\n")
		return
	}
	const wave, ready, digest = 0, 2, 5
	rows := [][]string{{"WAVE", "POD", "READY", "RESTARTS", "AGE", "DIGEST"}}
	for _, pod := range v.Now.Pods {
		rows = append(rows, []string{strconv.Itoa(pod.Wave), pod.Pod, readiness(pod), strconv.Itoa(int(pod.Restarts)), v.since(pod.Since), state.Origin{Digest: pod.Wanted}.Short()})
	}
	v.Printf("\n")
	v.Table(rows, v.Width, []int{digest, wave}, func(row []string) { row[ready] = v.paint.Ready(row[ready]) })
	name := "Pods"
	for _, why := range v.podNotes() {
		v.Row(name, why)
		name = ""
	}
}

// podNotes says why Pods are not ready, and what else is notable, once for each reason.
func (v view) podNotes() []string {
	var all []terminal.Reason
	for _, pod := range v.Now.Pods {
		all = append(all, terminal.Reason{Who: pod.Pod, Why: pod.Why}, terminal.Reason{Who: pod.Pod, Why: noteOf(pod)})
	}
	return terminal.Once(all)
}

func readiness(pod health.PodReport) string {
	switch {
	case pod.Ready:
		return "yes"
	case pod.Known:
		return "no"
	default:
		return "unknown"
	}
}

// noteOf returns what is notable about a Pod besides its readiness.
func noteOf(pod health.PodReport) string {
	running := state.Origin{Digest: pod.Running}.Short()
	switch {
	case !pod.Owned:
		return "not written by perch"
	case running != "" && pod.Running != pod.Wanted && pod.Why == "":
		return "what runs is " + running
	}
	return pod.Note
}
