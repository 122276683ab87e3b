package repocmd

import (
	"io"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// FleetValidation is the output of perch validate with an inventory.
type FleetValidation struct {
	Valid bool `json:"valid"`
	Nodes int  `json:"nodes"`
	// Revisions is the number of distinct manifest sets.
	Revisions int `json:"revisions"`
	// Pods is the total number of Pods across all nodes.
	Pods   int              `json:"pods"`
	Errors []review.Finding `json:"errors"`
	// Refusals lists the changes since the --since revision that the nodes would refuse.
	Refusals []review.Finding `json:"refusals"`
	Warnings []review.Finding `json:"warnings"`

	// Skipped lists the workers in kubectl output that do not appear to run perch. They are not counted in Nodes.
	Skipped []string `json:"skipped,omitempty"`
	// Groups lists the rollout groups in order. It is empty if the fleet file defines no rollout.
	Groups []review.Group `json:"groups,omitempty"`
	// Downtimes has the same meaning as in Validation.
	Downtimes []review.Downtime `json:"downtimes,omitempty"`
	Caveats
	// Clusters has the same meaning as in Validation.
	Clusters []clusterValidation `json:"clusters,omitempty"`

	// since is the value of --since.
	since string
}

func newFleetValidation(report review.Report, since string) FleetValidation {
	return FleetValidation{
		Valid:     report.IsValid(),
		Nodes:     report.Nodes,
		Revisions: report.Revisions,
		Pods:      report.Pods,
		Errors:    report.Errors,
		Refusals:  report.Refusals,
		Warnings:  report.Warnings,
		Skipped:   report.Skipped,
		Groups:    report.Groups,
		Downtimes: report.Downtimes,
		Caveats:   newCaveats(report),
		since:     since,
	}
}

func (v FleetValidation) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	printFindings(w, "", v.Errors, v.Nodes)
	printFindings(w, "", v.Refusals, v.Nodes)
	v.printFindings(w, v.Nodes)
	warningCount := printWarnings(w, v.Warnings, v.since, v.Nodes)
	printFindings(w, "", downtimeFindings(v.Downtimes), v.Nodes)
	for _, g := range v.Groups {
		names := ""
		if len(g.Nodes) > 0 {
			names = ": " + abbreviateList(g.Nodes)
		}
		w.Printf("group %s: %s, %d at once%s\n", g.Name, english.Plural(len(g.Nodes), "node", ""), g.MaxConcurrent, names)
	}
	w.Printf("%s", describeSkippedNodes(v.Skipped))
	result := "valid"
	if !v.Valid {
		result = "invalid, " + english.Plural(len(v.Errors)+len(v.Refusals), "error", "")
	}
	w.Printf("%s: %s, %s, %s, %s\n", result, english.Plural(v.Nodes, "node", ""), english.Plural(v.Revisions, "distinct revision", ""),
		english.Plural(v.Pods, "Pod", ""), warningCount)
	return w.Err
}
