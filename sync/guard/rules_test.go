package guard

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
)

const (
	rulesPage    = "docs/reference/rules.md"
	rulesCommand = "go test ./sync/guard -run TestRules -update"
)

func TestRules_AreListedInTheManual(t *testing.T) {
	want := renderRulesPage()
	if *update {
		if err := os.WriteFile(filepath.Join(testutil.FindRoot(), rulesPage), []byte(want), 0o644); err != nil { //nolint:gosec // The manual is world-readable.
			t.Fatal(err)
		}
	}
	if got := manual.Read(t, rulesPage); got != want {
		t.Errorf("%s\n%s is out of date; run this at the root of the repository:\n\n  %s",
			udiff.Unified(rulesPage, "the table", got, want), rulesPage, rulesCommand)
	}
}

func renderRulesPage() string {
	var page strings.Builder
	fmt.Fprintf(&page, "<!-- This page is generated from sync/guard/rules.go. To update it, run: %s -->\n\n", rulesCommand)
	page.WriteString("# Rules\n\n" +
		"Each refusal names its rule, and prints the exact [override](../fleet-file.md#override-a-refusal). The override has the name of the rule as\n" +
		"`guard`, and the text below as `of`. An [alias](../fleet-file.md#aliases) is accepted in place of the name.\n\n" +
		"If a rule clears by itself, the same commit starts once the cause on the node or in the cluster is gone. The other rules\n" +
		"need another commit, or an override.\n\n" +
		"| Rule | Cause | Clears by itself | Override | Alias |\n|---|---|---|---|---|\n")
	for _, rule := range allRules {
		clears := "No"
		if rule.ClearsByItself {
			clears = "Yes"
		}
		override := fmt.Sprintf("`%s`", rule.Subject)
		if rule.IsLimited() {
			override = fmt.Sprintf("`%s%s{ID}`", rule.Subject, contentSeparator)
		} else if rule.Scope == ScopeNone {
			override = "None"
		}
		if rule.Twin != "" && rule.Scope != ScopeNone {
			override += "; also lifts `" + rule.Twin + "`"
		}
		alias := "None"
		if rule.Alias != "" {
			alias = "`" + string(rule.Alias) + "`"
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s | %s | %s |\n", rule.Name, rule.Summary, clears, override, alias)
	}
	return page.String()
}

func TestRules_HavePinnedOverrides(t *testing.T) {
	// These rules object only after a rehearsal or a rollback, so the pinned file has their overrides without an objection.
	pinned := []*Rule{Rehearsal, RehearsalCheck, AgentAccess}
	for _, change := range listBadChanges(t) {
		for _, objection := range change.objections {
			pinned = append(pinned, objection.Rule)
		}
	}
	var names []string
	for _, rule := range allRules {
		if !slices.Contains(pinned, rule) {
			t.Errorf("add a change that breaks %s to listBadChanges", rule.Name)
		}
		if slices.Contains(names, rule.Name) {
			t.Errorf("two rules have the name %s", rule.Name)
		}
		names = append(names, rule.Name)
	}
}

func TestError_PrintsOverridesThatWork(t *testing.T) {
	for _, change := range listBadChanges(t) {
		t.Run(change.name, func(t *testing.T) {
			rule := change.objections[0].Rule
			printed := (&Error{Objections: change.objections, ContentID: contentID}).suggestedOverrides()
			if rule.Scope == ScopeNone {
				if len(printed) > 0 {
					t.Errorf("the refusal offers %v", printed)
				}
				return
			}
			if found := FindRules(printed[0]); !slices.Contains(found, rule) {
				t.Errorf("%v is taken for an override of %s", printed[0], NameRules(printed[0]))
			}
			if warnings := OverrideWarnings(printed, nil); len(warnings) > 0 {
				t.Errorf("the printed override gets warnings: %q", warnings)
			}
			if rule.Scope == ScopeCommit { // Package rollout looks for these overrides before it objects.
				return
			}
			isAllowed := func(content string) bool {
				return len(RemoveOverridden(change.objections, ResolveOverrides(printed, content))) == 0
			}
			if !isAllowed(contentID) || isAllowed("000000000000") == rule.IsLimited() {
				t.Errorf("%v allows its commit: %t; it allows another: %t", printed, isAllowed(contentID), isAllowed("000000000000"))
			}
		})
	}
}

func TestResolveOverrides_KeepsARehearsalOverrideLimited(t *testing.T) {
	limited := []nodeselect.Override{Rehearsal.OverrideFor(contentID), AgentAccess.OverrideFor(contentID)}
	if got := ResolveOverrides(limited, contentID); !slices.Equal(got, limited) {
		t.Errorf("%v resolves to %v", limited, got)
	}
}

func TestError_PromisesAStartOnlyIfEveryRuleClears(t *testing.T) {
	const promise = "will start once this is resolved"
	byName := map[string][]Objection{}
	for _, change := range listBadChanges(t) {
		byName[change.name] = change.objections
	}
	for changes, wantPromise := range map[string]bool{
		"a host path is missing":                             true,
		"another file defines the Pod":                       true,
		"the kubelet is too new":                             true,
		"etcd has two members":                               true,
		"a KMS plugin gets another key":                      false,
		"etcd would start a second cluster":                  false,
		"the scheduler is too new":                           false,
		"a host path is missing + the scheduler is too new":  false,
		"a host path is missing + the node lacks an address": true,
	} {
		var objections []Objection
		for name := range strings.SplitSeq(changes, " + ") {
			objections = append(objections, byName[name][0])
		}
		for _, cause := range []Cause{CauseCommit, CauseDriftRepair, CauseRollback} {
			headline, _, _ := strings.Cut((&Error{Objections: objections, Cause: cause}).Error(), "\n")
			if strings.Contains(headline, promise) != wantPromise {
				t.Errorf("%s, with cause %d: the first line is %q", changes, cause, headline)
			}
		}
	}
}

func TestNameRules_NamesWhatAnOverrideLifts(t *testing.T) {
	for want, override := range map[string]nodeselect.Override{
		"KMSPluginSettings":                    KMSPluginSettings.OverrideFor(contentID, "kube-system/kms"),
		"RehearsalCheck":                       RehearsalCheck.OverrideFor(contentID, "new-pods"),
		"EncryptionKeyOfFix or RehearsalCheck": {Guard: nodeselect.VersionSkew, Of: "rehearsal check stored-objects for content " + contentID},
		"DuplicatePod or HostPortConflict":     {Guard: nodeselect.ForeignFile, Of: "etcd.yaml.bak"},
		"DuplicatePod":                         DuplicatePod.Override("etcd.yaml.bak"),
		"":                                     Rehearsal.Override(), // Without a content ID, it lifts nothing.
	} {
		if got := NameRules(override); got != want {
			t.Errorf("%v: got %q, want %q", override, got, want)
		}
	}
}
