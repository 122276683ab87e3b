package repository

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const (
	runbookPage = "docs/runbook.md"
	runbookURL  = "https://github.com/perch-gitops/perch/blob/main/" + runbookPage
)

var alertsLine = regexp.MustCompile(`(?m)^- \*\*Alerts?:\*\* .*$`)

func TestRunbook_HasAnEntryForEveryAlert(t *testing.T) {
	links := readRunbookLinks(t)
	var documented []string
	for entry := range strings.SplitSeq(documents(t)[runbookPage], "\n## ") {
		title, _, _ := strings.Cut(entry, "\n")
		for _, match := range quoted.FindAllStringSubmatch(alertsLine.FindString(entry), -1) {
			alert := match[1]
			documented = append(documented, alert)
			page, anchor, _ := strings.Cut(links[alert], "#")
			if page != runbookURL || anchor == "" || !anchors("## " + title)[anchor] {
				t.Errorf("the entry %q names %s, whose runbook_url is %q", title, alert, links[alert])
			}
			for _, field := range []string{"**Meaning:** ", "**Danger:** ", "**First command:** `"} {
				if !strings.Contains(entry, "\n- "+field) {
					t.Errorf("the entry %q lacks %s", title, field)
				}
			}
		}
	}
	for alert := range links {
		if !slices.Contains(documented, alert) {
			t.Errorf("%s has no entry in %s", alert, runbookPage)
		}
	}
}

// readRunbookLinks returns the runbook_url of each alert, which is empty if the alert has none.
func readRunbookLinks(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../../examples/monitoring/perch-alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	links := map[string]string{}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			links[rule.Alert] = rule.Annotations["runbook_url"]
		}
	}
	if len(links) == 0 {
		t.Fatal("found no alerts")
	}
	return links
}
