package main

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/perch-gitops/perch/test/framework/suites"
)

func TestProject_FindsEveryKindOfSafeguard(t *testing.T) {
	mutants, err := project{root: "../../..", targets: targets, equivalents: equivalents}.findMutants()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"sync/rollout rechecks: without pf.checkQuorum",
		"sync/rollout restartChecks: without pf.operatorChecks",
		"sync/rollout checkGuards: without guard.Check",
		"sync/rollout replaceChange: does not inherit ServedPlugins",
		"sync/rollout findLeaders: does not inherit p.replaces.LeaderFiles",
		"sync/rollout/ledger PolicyFor: Update.RequiresSnapshot is false",
		"sync/rollout/ledger PolicyFor: Fix.RequiresSnapshot is true",
		"sync/rollout/safeguard read: Slot exempts update",
		"sync/rollout/safeguard read: Slot applies to fix",
		"sync/rollout/safeguard read: Regression applies to all kinds",
		"sync/rollout/safeguard read: Regression is not waived",
		"sync/rollout/safeguard read: KeySurvey applies to stored revisions",
		"sync/guard Check: without checkKMSPlugins",
		"sync/fleet/rule rules: without checkPaused",
	} {
		if !slices.ContainsFunc(mutants, func(m *mutant) bool { return m.name == want }) {
			t.Errorf("there is no mutant %q", want)
		}
	}
}

func TestProject_HasEachMutantInOneShard(t *testing.T) {
	mutants, err := project{root: "../../..", targets: targets, equivalents: equivalents}.findMutants()
	if err != nil {
		t.Fatal(err)
	}
	shards := map[*mutant]int{}
	for _, pattern := range suites.MutantPatterns {
		filter := regexp.MustCompile(pattern)
		for _, m := range mutants {
			if filter.MatchString(m.name) {
				shards[m]++
			}
		}
	}
	for _, m := range mutants {
		if shards[m] != 1 {
			t.Errorf("%d shards have the mutant %q, want one", shards[m], m.name)
		}
	}
}

func TestRun_FailsUnlessEveryMutantIsAccountedFor(t *testing.T) {
	const (
		rule     = "func canSkip(isNew, isWorker bool) bool { return isNew && isWorker }"
		tested   = "gate canSkip: isNew is true"
		untested = "gate canSkip: isWorker is true"
	)
	for name, test := range map[string]struct {
		source      string
		equivalents map[string]string
		wantErr     string
	}{
		"a survivor":                     {rule, nil, "survived: " + untested},
		"a listed survivor":              {rule, map[string]string{untested: "a reason"}, ""},
		"a listed mutant that is killed": {rule, map[string]string{tested: "a reason"}, "but TestOldWorker fails"},
		"a listed mutant that is gone":   {rule, map[string]string{"gate other: x is true": "a reason"}, "there is no mutant"},
		"a listed function that is gone": {"", nil, "has no function canSkip"},
		"a test that always fails":       {strings.Replace(rule, "&&", "||", 1), nil, "fails without a mutant"},
		"a mutant that does not compile": {strings.Replace(rule, "return", "const _ = true && true; return", 1), nil, "compile the mutants"},
	} {
		t.Run(name, func(t *testing.T) {
			p := project{root: t.TempDir(), targets: []target{{dir: "gate", conditions: []string{"canSkip"}}}, equivalents: test.equivalents}
			err := os.CopyFS(p.root, fstest.MapFS{
				"go.mod":            {Data: []byte("module github.com/perch-gitops/perch\ngo 1.27\n")},
				"gate/gate.go":      {Data: []byte("package gate\n" + test.source + "\n")},
				"gate/gate_test.go": {Data: []byte(`package gate; import "testing"; func TestOldWorker(t *testing.T) { if canSkip(false, true) { t.Fail() } }`)},
			})
			if err != nil {
				t.Fatal(err)
			}
			err = run(t.Context(), t.Output(), p, "", false)
			if (err == nil) != (test.wantErr == "") || (err != nil && !strings.Contains(err.Error(), test.wantErr)) {
				t.Errorf("run() = %v, want %q", err, test.wantErr)
			}
		})
	}
}

func TestRun_TriesTheSubtestsOfADividedTestOneByOne(t *testing.T) {
	const tests = `package gate
import "testing"
func TestSkip(t *testing.T) {
	t.Run("an old worker", func(t *testing.T) { if canSkip(false, true) { t.Fail() } })
	t.Run("a new server", func(t *testing.T) { if canSkip(true, false) { t.Fail() } })
}`
	p := project{root: t.TempDir(), targets: []target{{dir: "gate", conditions: []string{"canSkip"}}}, dividedTests: []string{"TestSkip"}}
	err := os.CopyFS(p.root, fstest.MapFS{
		"go.mod":            {Data: []byte("module github.com/perch-gitops/perch\ngo 1.27\n")},
		"gate/gate.go":      {Data: []byte("package gate\nfunc canSkip(isNew, isWorker bool) bool { return isNew && isWorker }\n")},
		"gate/gate_test.go": {Data: []byte(tests)},
	})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run(t.Context(), &out, p, "", false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"isNew is true, by TestSkip/an_old_worker\n", "isWorker is true, by TestSkip/a_new_server\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

func TestRun_CountsOnlyATimeoutThatRecurs(t *testing.T) {
	const tests = `package gate
import ("os"; "testing"; "time")
func TestSkip(t *testing.T) {
	isFirstTime := func() bool { return os.Mkdir("stalled", 0o700) == nil }
	if canSkip(true) && (isFirstTime() || RECURS) { time.Sleep(time.Hour) }
}`
	for name, recurs := range map[string]bool{"the machine stalls once": false, "the mutant hangs": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := project{root: t.TempDir(), targets: []target{{dir: "gate", conditions: []string{"canSkip"}}}, minTimeout: 10 * time.Second}
			err := os.CopyFS(p.root, fstest.MapFS{
				"go.mod":            {Data: []byte("module github.com/perch-gitops/perch\ngo 1.27\n")},
				"gate/gate.go":      {Data: []byte("package gate\nvar isWorker bool\nfunc canSkip(isNew bool) bool { return isNew && isWorker }\n")},
				"gate/gate_test.go": {Data: []byte(strings.Replace(tests, "RECURS", strconv.FormatBool(recurs), 1))},
			})
			if err != nil {
				t.Fatal(err)
			}
			err = run(t.Context(), t.Output(), p, "isWorker is true", false)
			hasSurvived := err != nil && strings.Contains(err.Error(), "survived")
			if (recurs && err != nil) || (!recurs && !hasSurvived) {
				t.Errorf("run() = %v, want a survivor: %t", err, !recurs)
			}
		})
	}
}
