package guard

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestRules_HaveUniquePairsOfNameAndSubject(t *testing.T) {
	// These rules share an alias and a form, but no text: etcd is not an API server, and a version is not a field.
	haveOtherValues := [][2]*Rule{
		{EtcdPatchVersion, APIServerVersion}, {EtcdPatchVersion, FinalUpgrade}, {KubeletVersionSkew, KubeletPodField},
	}
	form := func(r *Rule) string { return placeholderPattern.ReplaceAllString(r.Subject, "{}") }
	for i, a := range allRules {
		for _, b := range allRules[i+1:] {
			sharesName := slices.ContainsFunc(ListNames(), func(name string) bool {
				return a.acceptsName(nodeselect.Guard(name)) && b.acceptsName(nodeselect.Guard(name))
			})
			isDeliberate := a.Twin == b.Name || b.Twin == a.Name || slices.Contains(haveOtherValues, [2]*Rule{a, b})
			if sharesName && form(a) == form(b) && !isDeliberate {
				t.Errorf("one override lifts both %s and %s; change a subject, or make them twins", a.Name, b.Name)
			}
		}
		if a.Twin != "" && findRule(nodeselect.Guard(a.Twin)) == nil {
			t.Errorf("the twin of %s is no rule", a.Name)
		}
	}
}

func TestRemoveOverridden_AcceptsOnlyTheNamesOfARule(t *testing.T) {
	for _, change := range listBadChanges(t) {
		t.Run(change.name, func(t *testing.T) {
			o := change.objections[0]
			if o.Of == "" {
				o.Of = "subject"
			}
			for _, name := range append(ListNames(), "Unknown", o.Rule.Name) {
				override := nodeselect.Override{Guard: nodeselect.Guard(name), Of: o.Of, Reason: "It is deliberate."}
				if override.Guard == o.Rule.Alias {
					override.Of = describeAliasSubject(o)
				}
				want := (name == o.Rule.Name && o.Rule.Scope != ScopeNone) || name == string(o.Rule.Alias) || name == o.Rule.Twin
				if got := isLifted([]Objection{o}, override); got != want {
					t.Errorf("%s lifts %s: %t, want %t", override, o.Rule.Name, got, want)
				}
			}
		})
	}
}

func isLifted(objections []Objection, overrides ...nodeselect.Override) bool {
	return len(RemoveOverridden(objections, ResolveOverrides(overrides, contentID))) == 0
}

func TestError_PrintsAnOverrideThatNoSecondRefusalFollows(t *testing.T) {
	byName := map[string][]Objection{}
	for _, change := range listBadChanges(t) {
		byName[change.name] = change.objections
	}
	const downgrade = "kube-system/api 1.38.0 emulating 1.37 -> 1.36.5"
	for name, tt := range map[string]struct{ first, second []Objection }{
		"a kubelet": {byName["the kubelet is initializing"], byName["the kubelet does not respond"]},
		"a probe":   {byName["a port moves without its probe"], byName["a probe moves to a closed port"]},
		"a file":    {byName["another file defines the Pod"], []Objection{HostPortConflict.Object("", "etcd.yaml.bak")}},
		"a version": {[]Objection{{Rule: APIServerVersion, Of: downgrade}}, []Objection{{Rule: FinalUpgrade, Of: downgrade}}},
		"etcd's URLs": {
			[]Objection{LocalEtcdServers.Object("", "https://192.0.2.1:2379")}, byName["the new etcd servers are down"],
		},
	} {
		printed := (&Error{Objections: tt.first, ContentID: contentID}).suggestedOverrides()
		if len(tt.second) == 0 || !isLifted(tt.second, printed...) {
			t.Errorf("%s: %v leaves %q", name, printed, tt.second)
		}
	}
	printed := (&Error{Objections: byName["a fix lacks a key"], ContentID: contentID}).suggestedOverrides()
	if survey := RehearsalCheck.OverrideFor(contentID, "stored-objects"); !HasOverride(printed, survey) {
		t.Errorf("%v does not have the effect of %v", printed, survey)
	}
}

func TestStoredOverrides_HaveThePinnedSpelling(t *testing.T) {
	for _, change := range listBadChanges(t) {
		o := change.objections[0]
		if o.Rule.Scope == ScopeNone {
			continue
		}
		printed := (&Error{Objections: change.objections, ContentID: contentID}).suggestedOverrides()
		stored := StoredOverrides(printed, apiServerWithFlags(t, ""))
		pinned, _, _ := strings.Cut(describeOverrides(o), " (formerly ")
		isPinned := func(s nodeselect.Override) bool { return string(s.Guard)+": "+s.Of == pinned }
		if !slices.ContainsFunc(stored, isPinned) {
			t.Errorf("%s: %v is stored as %v, want %s", change.name, printed, stored, pinned)
		}
		if again := StoredOverrides(stored, apiServerWithFlags(t, "")); !slices.Equal(again, stored) {
			t.Errorf("%s: %v is stored again as %v", change.name, stored, again)
		}
	}
	t.Run("an override without an effect gains none", func(t *testing.T) {
		void := []nodeselect.Override{{Guard: "TokenKey", Of: "rehearsal for content " + contentID}, {Guard: "Unknown", Of: "a"}}
		if stored := StoredOverrides(void, nil); !slices.Equal(stored, void) {
			t.Errorf("got %v", stored)
		}
		if warnings := OverrideWarnings(void, nil); len(warnings) != 1 || !strings.Contains(warnings[0].Problem, "has no effect") {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func TestCheckName(t *testing.T) {
	for name, want := range map[nodeselect.Guard]string{
		"TokenIssuer": "",
		"EtcdQuorum":  "",
		"tokenIsuer":  `unknown guard "tokenIsuer"; did you mean "TokenIssuer"?`,
		"Everything":  `unknown guard "Everything"; copy the override that the refusal prints`,
		"EtcdHealth":  "the rule EtcdHealth has no override",
	} {
		err := CheckName(name)
		if (err == nil) != (want == "") || (err != nil && !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestError_PromisesNoOverrideThatItLacks(t *testing.T) {
	for _, cause := range []Cause{CauseCommit, CauseDriftRepair} {
		refusal := &Error{Objections: []Objection{NewEtcdCluster.Object("it has no data", "kube-system/etcd")}, Cause: cause}
		if strings.Contains(refusal.Error(), "overrid") {
			t.Errorf("got %s", refusal)
		}
	}
}
