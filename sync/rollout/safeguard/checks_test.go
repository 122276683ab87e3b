package safeguard_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	architecturePage = "../../../docs/development/architecture.md"
	updateCommand    = "go test ./sync/rollout/safeguard -update"
	tableStart       = "<!-- This table is generated from sync/rollout/safeguard/checks.go. " +
		"To update it, run: " + updateCommand + " -->\n\n"
)

var update = flag.Bool("update", false, "rewrite the table of checks in "+architecturePage)

func TestChecks_MatchTheArchitecturePage(t *testing.T) {
	page, err := os.ReadFile(architecturePage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, hasTable := strings.Cut(string(page), tableStart)
	if !hasTable {
		t.Fatalf("%s lacks the comment %q", architecturePage, tableStart)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	want := before + tableStart + formatTable() + "\n" + after
	switch {
	case *update:
		if err := os.WriteFile(architecturePage, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	case want != string(page):
		t.Errorf("the table of checks in %s is outdated; run: %s", architecturePage, updateCommand)
	}
}

func formatTable() string {
	var table strings.Builder
	table.WriteString("| Check | Description | Applies to | `--alone` |\n|---|---|---|---|\n")
	for _, check := range safeguard.List() {
		scope := formatKinds(check.Kinds)
		if check.IsOnlyForGit {
			scope += ", from Git"
		}
		var waiver string
		if check.IsWaivedAlone {
			waiver = "Waived"
		}
		description := strings.ToUpper(check.Summary[:1]) + check.Summary[1:]
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", check.Name, description, scope, waiver)
	}
	return table.String()
}

func formatKinds(kinds []state.ChangeKind) string {
	quote := func(kind state.ChangeKind) string { return "`" + string(kind) + "`" }
	exempt := slices.DeleteFunc(slices.Clone(state.ChangeKinds), func(kind state.ChangeKind) bool {
		return slices.Contains(kinds, kind)
	})
	switch len(exempt) {
	case 0:
		return "All"
	case 1:
		return "All but " + quote(exempt[0])
	default:
		return strings.Join(lists.Map(kinds, quote), ", ")
	}
}

func TestChecks_HaveUniqueNamesAndApplyToAKind(t *testing.T) {
	seen := map[string]bool{}
	for _, check := range safeguard.List() {
		if check.Name == "" || seen[check.Name] || len(check.Kinds) == 0 {
			t.Errorf("the check %+v needs a name of its own, and a kind", check)
		}
		seen[check.Name] = true
	}
}
