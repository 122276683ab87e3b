package nodecmd

import (
	"strconv"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// printPods prints a table of the static Pods, followed by notes about them.
func (v statusView) printPods() {
	if v.Live == nil {
		return
	}
	if len(v.Live.Pods) == 0 {
		v.Printf("\nNo static Pods found.\n")
		return
	}
	const (
		waveColumn   = 0
		readyColumn  = 2
		digestColumn = 5
	)
	rows := [][]string{{"WAVE", "POD", "READY", "RESTARTS", "AGE", "DIGEST"}}
	for _, pod := range v.Live.Pods {
		rows = append(rows, []string{
			strconv.Itoa(pod.Wave),
			pod.Pod,
			formatReadiness(pod),
			strconv.Itoa(int(pod.Restarts)),
			v.formatAge(pod.Since),
			state.Origin{Digest: pod.DesiredDigest}.Short(),
		})
	}
	v.Printf("\n")
	v.PrintTable(rows, v.Width, []int{digestColumn, waveColumn}, func(row []string) {
		row[readyColumn] = v.colors.ColorizeReadiness(row[readyColumn])
	})
	label := "Pods"
	for _, note := range v.listPodNotes() {
		v.PrintField(label, note)
		label = ""
	}
	for _, pod := range v.Live.Pods {
		if pod.Output != "" {
			v.PrintField("Output", pod.Pod+" when it last failed: "+pod.Output)
		}
	}
}

// listPodNotes returns the reasons why Pods are not ready, and any other notes about them, without duplicates.
func (v statusView) listPodNotes() []string {
	var reasons []terminal.Reason
	for _, pod := range v.Live.Pods {
		reasons = append(reasons,
			terminal.Reason{Subject: pod.Pod, Message: pod.Reason},
			terminal.Reason{Subject: pod.Pod, Message: formatPodNote(pod)})
	}
	return terminal.SummarizeReasons(reasons)
}

func formatReadiness(pod health.PodReport) string {
	switch {
	case pod.Ready:
		return "yes"
	case pod.Known:
		return "no"
	default:
		return "unknown"
	}
}

// formatPodNote returns a note about a Pod that is unrelated to its readiness, or an empty string.
func formatPodNote(pod health.PodReport) string {
	runningDigest := state.Origin{Digest: pod.RunningDigest}.Short()
	isOutdated := runningDigest != "" && pod.RunningDigest != pod.DesiredDigest
	switch {
	case !pod.Owned: // An adopted Pod has no digest to compare until its first change.
		return ""
	case isOutdated && pod.Reason == "":
		return "the running Pod has digest " + runningDigest
	}
	return pod.Note
}
