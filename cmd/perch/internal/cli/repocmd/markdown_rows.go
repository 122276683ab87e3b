package repocmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	// maxRowDetails, maxRowValues and maxValueBytes keep a row readable. The diff has the rest.
	maxRowDetails = 12
	maxRowValues  = 2
	maxValueBytes = 120
)

// summaryRow holds the changes to one Pod that affect the same images, flags and fields. Their values may differ by node.
type summaryRow []comparedChange

// groupIntoRows merges the changes that differ only in values, such as the address of each node.
func groupIntoRows(changes []comparedChange) (rows []summaryRow) {
	indexByKey := map[string]int{}
	for _, change := range changes {
		parts := []string{change.File, change.Pod, change.Effect()}
		for _, detail := range change.details {
			parts = append(parts, fmt.Sprint(detail.Subject, detail.Old == nil, detail.New == nil))
		}
		key := strings.Join(parts, "\n")
		if _, exists := indexByKey[key]; !exists {
			indexByKey[key] = len(rows)
			rows = append(rows, nil)
		}
		rows[indexByKey[key]] = append(rows[indexByKey[key]], change)
	}
	return rows
}

func (r summaryRow) listNodes() (nodes []string) {
	for _, change := range r {
		nodes = append(nodes, change.Nodes...)
	}
	return nodes
}

// formatDetails returns the content of a table cell, with one line for each detail.
func (r summaryRow) formatDetails() string {
	details := r[0].details
	if len(details) == 0 {
		return escapeMarkdown(r[0].Reason)
	}
	var lines []string
	for i, detail := range details[:min(len(details), maxRowDetails)] {
		subject := formatCodeSpan(sanitize.Message(detail.Subject, maxValueBytes))
		before := r.formatValues(i, func(d explain.Detail) *string { return d.Old })
		after := r.formatValues(i, func(d explain.Detail) *string { return d.New })
		switch {
		case detail.Old == nil && detail.New == nil:
			lines = append(lines, subject)
		case detail.Old == nil:
			lines = append(lines, strings.TrimSpace("adds "+subject+" "+after))
		case detail.New == nil:
			lines = append(lines, strings.TrimSpace("removes "+subject+" "+before))
		default:
			lines = append(lines, subject+" "+before+" → "+after)
		}
	}
	if omitted := len(details) - maxRowDetails; omitted > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", omitted))
	}
	return strings.Join(lines, "<br>")
}

// formatValues lists the distinct values that one side of a detail has on the nodes of the row.
func (r summaryRow) formatValues(index int, side func(explain.Detail) *string) string {
	var values []string
	for _, change := range r {
		value := side(change.details[index])
		if value == nil || *value == "" {
			continue
		}
		if span := formatCodeSpan(sanitize.Message(*value, maxValueBytes)); !slices.Contains(values, span) {
			values = append(values, span)
		}
		if len(values) > maxRowValues {
			return values[0] + " (varies by node)"
		}
	}
	return strings.Join(values, " or ")
}

// formatDowntime returns the longest downtime on any node of the row.
func (r summaryRow) formatDowntime() string {
	var seconds []int64
	for _, change := range r {
		for _, downtime := range change.downtimes {
			seconds = append(seconds, downtime.Seconds)
		}
	}
	if len(seconds) == 0 {
		return "–"
	}
	return fmt.Sprintf("up to %d s, plus startup", slices.Max(seconds))
}
