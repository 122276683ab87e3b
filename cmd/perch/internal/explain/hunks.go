package explain

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// fileHeaderPattern matches the names of a file and the start of its first hunk. Changed lines cannot imitate it, because
	// a hunk ends with context if another one follows.
	fileHeaderPattern = regexp.MustCompile(`(?m)^(--- a/.*\n\+\+\+ b/.*\n)@@ `)
	hunkHeaderPattern = regexp.MustCompile(`(?m)^@@ -(\d+).*\n`)
	contextPattern    = regexp.MustCompile(`(?m)^ .*$`)
)

// hunk is a part of a unified diff.
type hunk struct {
	fileHeader, header, body string
	line                     int
	// diffs holds the indexes of the diffs that contain the hunk.
	diffs []int
}

// MergeDiffs combines the unified diffs of one Pod on several nodes, so that a hunk that they share appears once. If only
// some diffs contain a hunk, describe is called with their indexes, and the result is added to the hunk's header.
//
// Hunks are shared if they have the same lines, or if they make the same change at the same position. In the latter case,
// the unchanged lines are those of the first diff.
func MergeDiffs(diffs []string, describe func(indexes []int) string) string {
	if len(diffs) == 1 {
		return diffs[0]
	}
	var merged []*hunk
	fileRanks := map[string]int{}
	byKey := map[string]*hunk{}
	for i, diff := range diffs {
		for _, h := range splitHunks(diff) {
			if _, isKnown := fileRanks[h.fileHeader]; !isKnown {
				fileRanks[h.fileHeader] = len(fileRanks)
			}
			textKey := h.fileHeader + h.body
			positionKey := h.fileHeader + h.header + contextPattern.ReplaceAllString(h.body, " ")
			shared := cmp.Or(byKey[positionKey], byKey[textKey])
			// A diff can make the same change in two places.
			if shared == nil || shared.diffs[len(shared.diffs)-1] == i {
				shared = &h
				merged = append(merged, shared)
			}
			shared.diffs = append(shared.diffs, i)
			byKey[textKey] = shared
			byKey[positionKey] = shared
		}
	}
	slices.SortStableFunc(merged, func(a, b *hunk) int {
		return cmp.Or(cmp.Compare(fileRanks[a.fileHeader], fileRanks[b.fileHeader]), cmp.Compare(a.line, b.line))
	})
	var text strings.Builder
	for i, h := range merged {
		if i == 0 || h.fileHeader != merged[i-1].fileHeader {
			text.WriteString(h.fileHeader)
		}
		text.WriteString(strings.TrimSuffix(h.header, "\n"))
		if len(h.diffs) < len(diffs) {
			text.WriteString(" " + describe(h.diffs))
		}
		text.WriteString("\n" + h.body)
	}
	return text.String()
}

// splitHunks returns the hunks of a unified diff of any number of files.
func splitHunks(diff string) (hunks []hunk) {
	files := fileHeaderPattern.FindAllStringSubmatchIndex(diff, -1)
	for i, file := range files {
		fileHeader := diff[file[2]:file[3]]
		section := diff[file[3]:findEnd(files, i, len(diff))]
		headers := hunkHeaderPattern.FindAllStringSubmatchIndex(section, -1)
		for j, header := range headers {
			line, _ := strconv.Atoi(section[header[2]:header[3]]) // The pattern matches only digits.
			body := section[header[1]:findEnd(headers, j, len(section))]
			hunks = append(hunks, hunk{fileHeader: fileHeader, header: section[header[0]:header[1]], body: body, line: line})
		}
	}
	return hunks
}

// findEnd returns the offset of the match after matches[i], or textLength if there is none.
func findEnd(matches [][]int, i, textLength int) int {
	if i+1 < len(matches) {
		return matches[i+1][0]
	}
	return textLength
}
