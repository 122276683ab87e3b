package gittest

import (
	"os"
	"path/filepath"
	"strings"
)

// ApplyDiff applies a diff without line numbers, as the manual writes them. A hunk without context is appended to its file.
func (r *Repo) ApplyDiff(diff string) {
	r.T.Helper()
	for _, part := range strings.Split("\n"+diff, "\n--- ")[1:] {
		file, hunks, _ := strings.Cut(strings.TrimSuffix(part, "\n")+"\n", "\n")
		for hunk := range strings.SplitSeq(hunks, "@@\n") {
			var before, after string
			for line := range strings.Lines(hunk) {
				if line[0] != '-' {
					after += line[1:]
				}
				if line[0] != '+' {
					before += line[1:]
				}
			}
			if before != "" {
				r.Edit(file, "\n"+before, "\n"+after)
				continue
			}
			content, _ := os.ReadFile(filepath.Join(r.Dir, file)) // The file may be new.
			r.Write(file, string(content)+after)
		}
	}
}
