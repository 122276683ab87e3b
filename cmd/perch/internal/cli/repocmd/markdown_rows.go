package repocmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	// maxRowDetails, maxRowValues and maxValueBytes keep a row readable. The diff has the rest.
	maxRowDetails = 12
	maxRowValues  = 7
	maxValueBytes = 120
)

// describeSubjects returns the key of a table row. A row holds the changes to one Pod that affect the same images, flags
// and fields. Their values may differ by node.
func describeSubjects(change review.PodChange) string {
	parts := []string{describeEffect(change)}
	for _, detail := range change.Details {
		parts = append(parts, fmt.Sprint(detail.Subject, detail.Old == nil, detail.New == nil))
	}
	return strings.Join(parts, "\n")
}

// formatDetails returns the content of a table cell, with one line for each detail.
func (g changeGroup) formatDetails() string {
	details := g[0].Details
	if len(details) == 0 {
		return escapeMarkdown(g[0].Reason)
	}
	var lines []string
	for i, detail := range details[:min(len(details), maxRowDetails)] {
		line := formatValue(detail.Subject)
		switch {
		case detail.Old == nil && detail.New != nil:
			line = "adds " + line
		case detail.Old != nil && detail.New == nil:
			line = "removes " + line
		}
		lines = append(lines, strings.TrimSpace(line+" "+g.formatValuesByNode(i)))
	}
	if omitted := len(details) - maxRowDetails; omitted > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", omitted))
	}
	return strings.Join(lines, "<br>")
}

// formatValuesByNode lists the values of a detail, with their nodes if they differ. If there are too many, the rarest are
// listed, because a mistake tends to be among them.
func (g changeGroup) formatValuesByNode(index int) string {
	variants := groupChanges(g, func(change review.PodChange) string {
		detail := change.Details[index]
		return fmt.Sprintf("%q %q", valueOf(detail.Old), valueOf(detail.New))
	})
	if len(variants) == 1 {
		return formatValues(g[0].Details[index])
	}
	if len(variants) > maxRowValues {
		slices.SortStableFunc(variants, func(a, b changeGroup) int { return cmp.Compare(len(a.listNodes()), len(b.listNodes())) })
	}
	var parts []string
	for _, variant := range variants[:min(len(variants), maxRowValues)] {
		values := cmp.Or(formatValues(variant[0].Details[index]), "without a value")
		scope := "on " + abbreviateList(variant.listNodes())
		if overlays := variant.listOverlays(); len(overlays) > 0 {
			scope = "in " + describeOverlays(overlays)
		}
		parts = append(parts, values+" "+escapeMarkdown(scope))
	}
	if omitted := len(variants) - maxRowValues; omitted > 0 {
		parts = append(parts, "and "+english.Plural(omitted, "other value", "")+" in the diff")
	}
	return strings.Join(parts, "; ")
}

// formatValues returns the old and the new value of a detail, as far as it has them.
func formatValues(detail explain.Detail) string {
	before := formatValue(valueOf(detail.Old))
	after := formatValue(valueOf(detail.New))
	if detail.Old != nil && detail.New != nil {
		return before + " → " + after
	}
	return before + after
}

func valueOf(side *string) string {
	if side == nil {
		return ""
	}
	return *side
}

func formatValue(value string) string {
	if value == "" {
		return ""
	}
	return formatCodeSpan(sanitize.Message(value, maxValueBytes))
}

// formatDowntime returns the longest downtime on any node of the row.
func (g changeGroup) formatDowntime() string {
	var seconds []int64
	for _, change := range g {
		for _, downtime := range change.Downtimes {
			seconds = append(seconds, downtime.Seconds)
		}
	}
	if len(seconds) == 0 {
		return "–"
	}
	return fmt.Sprintf("up to %d s, plus startup", slices.Max(seconds))
}
