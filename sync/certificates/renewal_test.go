package certificates

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRenewalProblems_LastUntilTheyAreResolved(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "a.crt"), filepath.Join(dir, "b.crt")}
	var problems RenewalProblems
	for _, file := range files {
		if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		problems = append(problems, NewRenewalProblem(file, RenewalAccepted, "the key type has changed"))
	}
	if err := problems.Save(dir); err != nil {
		t.Fatal(err)
	}
	t.Run("files with the same problem share a message", func(t *testing.T) {
		got := ReadRenewalProblems(dir, time.Now().AddDate(0, 0, 13)).Messages()
		if len(got) != 1 || !strings.Contains(got[0], strings.Join(files, ", ")) {
			t.Errorf("got %q", got)
		}
	})
	t.Run("a problem ends after 14 days", func(t *testing.T) {
		if got := ReadRenewalProblems(dir, time.Now().AddDate(0, 0, 15)); len(got) != 0 {
			t.Errorf("got %v", got)
		}
	})
	t.Run("replacing a file ends its problem", func(t *testing.T) {
		if err := os.WriteFile(files[0], []byte("new"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := ReadRenewalProblems(dir, time.Now()); len(got) != 1 || got[0].File != files[1] {
			t.Errorf("got %v", got)
		}
	})
}
