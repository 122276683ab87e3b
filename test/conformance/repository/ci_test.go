package repository

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// The hosted workflow names the jobs of .ci/run, so it could silently omit a new one.
func TestHostedWorkflow_RunsEveryJob(t *testing.T) {
	output, err := exec.CommandContext(t.Context(), "../../../.ci/run", "misspelled").CombinedOutput()
	_, list, isListed := strings.Cut(string(output), "use any of ")
	if err == nil || !isListed {
		t.Fatalf(".ci/run did not refuse an unknown job: %v: %s", err, output)
	}
	text, err := os.ReadFile("../../../.github/workflows/ci.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var workflow struct {
		Jobs map[string]struct {
			Strategy struct{ Matrix map[string][]string }
		}
	}
	if err := yaml.Unmarshal(text, &workflow); err != nil {
		t.Fatal(err)
	}
	got := slices.Sorted(slices.Values(workflow.Jobs["check"].Strategy.Matrix["job"]))
	if want := slices.Sorted(strings.FieldsSeq(list)); !slices.Equal(got, want) {
		t.Errorf("the workflow runs the jobs %q, want %q", got, want)
	}
}
