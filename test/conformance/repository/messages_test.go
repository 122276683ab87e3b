package repository

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

// joined is where a long text goes on in the next line of the code.
var joined = regexp.MustCompile(`" \+\s*"`)

// Who pastes a message into a search finds it only if it is written as the program says it.
func TestEveryMessageOfTroubleshootingIsWhatTheProgramSays(t *testing.T) {
	code := productCode(t)
	page := manual.Read(t, "docs/runbook.md")
	ours, others, found := strings.Cut(page, "\n## Messages of other programs\n")
	if !found || others == "" {
		t.Fatal("the page does not say which messages are those of other programs")
	}
	messages := 0
	for line := range strings.Lines(ours) {
		columns := strings.Split(line, " | ")
		if len(columns) < 2 || !strings.HasPrefix(line, "| `") {
			continue
		}
		for _, message := range quoted.FindAllStringSubmatch(columns[0], -1) {
			messages++
			for part := range strings.SplitSeq(message[1], "…") {
				if !strings.Contains(code, strings.TrimSpace(part)) {
					t.Errorf("%q is in no message of the program", part)
				}
			}
		}
	}
	if messages < 30 {
		t.Errorf("only %d messages were found", messages)
	}
}

// productCode is all code of the product, with long texts in one piece.
func productCode(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, folder := range []string{"cmd", "sync", "render", "gitsrc", "nodeselect", "internal"} {
		err := filepath.WalkDir(filepath.Join("../../..", folder), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			code, err := os.ReadFile(path)
			all.Write(code)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return joined.ReplaceAllString(all.String(), "")
}
