//go:build e2e

package singlenode

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// These tests measure where perch stops common mistakes, and what each commit costs the clients of a single node.
// test/perf/README.md describes the method.

func TestCommits_CheapMistakesAndGoodChanges(t *testing.T) {
	r, b := newCommitBench(t, "commits")
	checkMistakes(t, b.playMistakes(r, cheapMistakes))
	checkGoodCommits(t, b.playGoodCommits(r, goodCommits))
}

func TestCommits_CostlyMistakes(t *testing.T) {
	r, b := newCommitBench(t, "costly")
	checkMistakes(t, b.playMistakes(r, costlyMistakes))
}

func TestCommits_SubtleMistakes(t *testing.T) {
	r, b := newCommitBench(t, "subtle")
	checkMistakes(t, b.playMistakes(r, subtleMistakes))
}

func TestCommits_SlowMistakesAndUnusualChanges(t *testing.T) {
	r, b := newCommitBench(t, "unusual")
	checkMistakes(t, b.playMistakes(r, slowMistakes))
	checkGoodCommits(t, b.playGoodCommits(r, unusualCommits))
}

func TestCommits_FieldMistakesAndHardening(t *testing.T) {
	r, b := newCommitBench(t, "fields")
	checkMistakes(t, b.playMistakes(r, slices.Concat(unstartedMistakes, fieldMistakes)))
	checkGoodCommits(t, b.playGoodCommits(r, slices.Concat(hardeningCommits, unstartedGoodCommits)))
}

// checkMistakes checks that each mistake is stopped where its row says, and that none is confirmed without a warning.
func checkMistakes(t *testing.T, results []commitResult) {
	t.Helper()
	for _, result := range results {
		if result.verdict != result.want || !strings.Contains(result.message, result.reason) {
			t.Errorf("%s: the verdict is %q (%s), want %q (%s)",
				result.name, result.verdict, result.message, result.want, result.reason)
		}
		if isInvalid := result.validation == validateRefuses; isInvalid != result.isInvalid {
			t.Errorf("%s: perch validate %s, want a refusal: %t", result.name, result.validation, result.isInvalid)
		}
		if result.downtime > 0 && !result.costsDowntime {
			t.Errorf("%s: the API was down for %s, want no downtime", result.name, result.downtime)
		}
		if result.verdict == nodeConfirms && result.needsWarning() {
			t.Errorf("%s: confirmed with the warnings %q, want one about the mistake", result.name, result.warnings)
		}
	}
}

func checkGoodCommits(t *testing.T, results []commitResult) {
	t.Helper()
	for _, result := range results {
		if result.validation == validateRefuses || result.verdict != nodeConfirms {
			t.Errorf("%s: the verdicts are %q and %q (%s), want a valid and confirmed commit",
				result.name, result.validation, result.verdict, result.message)
		}
	}
}

// verdict is the reaction of perch validate or of the node to a commit.
type verdict string

const (
	validatePasses  verdict = "passes"
	validateWarns   verdict = "warns"
	validateRefuses verdict = "refuses"

	nodeRefuses      verdict = "node's check"
	rehearsalRefuses verdict = "rehearsal"
	nodeWaits        verdict = "waits"
	nodeRollsBack    verdict = "rollback"
	nodeConfirms     verdict = "confirmed"
)

type commitResult struct {
	benchCommit
	validation, verdict verdict
	// message is the error of the sync.
	message string
	// warnings holds those of perch validate and of the node.
	warnings []string
	// decision is the time from the sync request to the refusal, the wait, the start of the rollback, or the confirmation.
	decision time.Duration
	downtime time.Duration
	// load is the machine's highest one-minute load average during the sync.
	load float64
	// hasRepeatedRehearsal is true if the commit has waited because a rehearsal did not finish.
	hasRepeatedRehearsal bool
}

func (c commitResult) isAwaitingRehearsal() bool {
	return strings.Contains(c.message, "did not finish")
}

// needsWarning reports whether a confirmation of the mistake would be a silent failure.
func (c commitResult) needsWarning() bool {
	isRelevant := func(message string) bool { return c.warning != "" && strings.Contains(message, c.warning) }
	return !c.mayPassSilently && !slices.ContainsFunc(c.warnings, isRelevant)
}

func (c commitResult) String() string {
	return fmt.Sprintf("| %-42s | %-8s | %-12s | %6.1f s | %10.1f s | %4.1f |",
		c.name, c.validation, c.verdict, c.decision.Seconds(), c.downtime.Seconds(), c.load)
}

func printResults(title string, results []commitResult) {
	fmt.Printf("\n| %-42s | validate | Node         | Decision | API downtime | Load |\n|---|---|---|---|---|---|\n", title)
	var costly, announced int
	for _, result := range results {
		fmt.Println(result)
		if result.downtime > 0 {
			costly++
			if result.validation != validatePasses {
				announced++
			}
		}
	}
	fmt.Printf("\n%d of %d cost API downtime. perch validate had objected to %d of those.\n\n", costly, len(results), announced)
}
