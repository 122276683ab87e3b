package repository

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

var (
	link      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading   = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	noneOfURL = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// documents are the pages that people read, by their paths from the root.
func documents(t *testing.T) map[string]string {
	t.Helper()
	// A source archive has no repository.
	out := testutil.In(t, "../../..").Query("sh", "-c", "if [ -e .git ]; then git ls-files '*.md'; else find * -name '*.md'; fi").Want(0)
	pages := map[string]string{}
	for name := range strings.FieldsSeq(out) {
		text, err := os.ReadFile(filepath.Join("../../..", name))
		if err != nil {
			t.Fatal(err)
		}
		pages[name] = manual.BlankBlocks(string(text))
	}
	if len(pages) < 20 {
		t.Fatalf("only %d pages were found", len(pages))
	}
	return pages
}

// anchors are the places of a page that a link can name, as GitHub makes them of its headings.
func anchors(page string) map[string]bool {
	found := map[string]bool{"": true}
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		found[strings.ReplaceAll(noneOfURL.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")] = true
	}
	return found
}

func TestNoLinkBetweenDocumentsIsDead(t *testing.T) {
	pages := documents(t)
	for from, text := range pages {
		for _, l := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(l[1], "://") {
				continue
			}
			path, anchor, _ := strings.Cut(l[1], "#")
			to := filepath.Join(filepath.Dir(from), path)
			if path == "" {
				to = from
			}
			if _, err := os.Stat(filepath.Join("../../..", to)); err != nil {
				t.Errorf("%s: %s: %v", from, l[1], err)
			} else if !anchors(pages[to])[anchor] {
				t.Errorf("%s: %s: there is no such heading", from, l[1])
			}
		}
	}
}

// Who looks something up begins at the README.
func TestTheREADMENamesEveryPage(t *testing.T) {
	pages := documents(t)
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !strings.Contains(pages["README.md"], "]("+name+")") {
			t.Errorf("README.md does not name %s", name)
		}
	}
}
