package notify

import (
	"fmt"
	"strings"
	"testing"
)

func TestValidate_ChecksTheClusterOfEvents(t *testing.T) {
	const url = "https://hooks.example.com/perch"
	for name, test := range map[string]struct {
		targets []Config
		want    string
	}{
		"a name":             {targets: []Config{{URL: url, Format: "slack", Cluster: "Production (EU)"}}},
		"a path":             {targets: []Config{{URL: url, Cluster: "control-planes/production"}}},
		"two lines":          {[]Config{{URL: url, Cluster: "a\nb"}}, "must be one line"},
		"a long name":        {[]Config{{URL: url, Cluster: strings.Repeat("a", 201)}}, "at most 200 bytes"},
		"one receiver twice": {[]Config{{URL: url, Cluster: "a"}, {URL: url, Cluster: "b"}}, "duplicates target [0]"},
	} {
		t.Run(name, func(t *testing.T) {
			problems := Validate(test.targets)
			if (len(problems) == 0) != (test.want == "") || !strings.Contains(fmt.Sprint(problems), test.want) {
				t.Errorf("problems = %v, want %q", problems, test.want)
			}
		})
	}
}

func TestConfig_KeepsItsTargetID(t *testing.T) {
	const url = "https://git.example.com/platform/fleet"
	if (Config{URL: url, Cluster: "a"}).TargetID() != (Config{URL: url}).TargetID() {
		t.Error("naming the cluster detaches a receiver from its queued events")
	}
	if (Config{URL: url, Format: Gitea, Cluster: "a"}).TargetID() == (Config{URL: url, Format: Gitea}).TargetID() {
		t.Error("two commit statuses share their stored state")
	}
}
