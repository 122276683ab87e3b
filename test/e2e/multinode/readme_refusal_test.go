//go:build e2efleet

package multinode

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

// variablePattern matches the parts of an output that differ between runs: hashes, times and the names of nodes.
var variablePattern = regexp.MustCompile(`\b[0-9a-f]{12}\b|\d{4}-\d\d-\d\dT[\d:]+Z|\bcp-\d\b`)

// refuseMistake pushes the README's misspelled flag, and waits for the output that the README shows.
func (a *adoption) refuseMistake(ctx context.Context, t *testing.T) {
	t.Helper()
	commands, excerpts := manual.SplitConsole(manual.Blocks(t, "README.md", "When something goes wrong", "console")[0])
	if len(commands) < 2 || len(excerpts) == 0 {
		t.Fatalf("the README shows the commands %q and the output %q, want a push and a status", commands, excerpts)
	}
	before := a.describeContainers(ctx)
	last := len(commands) - 1
	a.runOnLaptop(ctx, "fleet", strings.Join(commands[:last], "\n"))
	a.await(3*time.Minute, "the output matches the README", func() bool {
		time.Sleep(5 * time.Second)
		output := normalizeOutput(a.runOnLaptop(ctx, "fleet", "set +e; "+commands[last]+"\ntrue"))
		for _, excerpt := range excerpts {
			if !strings.Contains(output, normalizeOutput(excerpt)) {
				return false
			}
		}
		return true
	})
	if after := a.describeContainers(ctx); after != before {
		t.Errorf("the refused commit restarted containers:\n%s\nbecame\n%s", before, after)
	}
}

func normalizeOutput(text string) string {
	return strings.Join(strings.Fields(variablePattern.ReplaceAllString(text, "X")), " ")
}
