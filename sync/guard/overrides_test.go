package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

const contentID = "3f2a9c1d0b7e"

func TestResolveOverrides_LimitsConditionsToOneContent(t *testing.T) {
	for _, objection := range []Objection{
		KubeletNotReady.Object("it is starting"),
		{Rule: TwoEtcdMembers, Of: "2 members"},
		{Rule: EtcdNoSpace, Of: "alarm NOSPACE"},
		{Rule: NewEtcdCluster, Of: "a new cluster of kube-system/etcd"},
	} {
		t.Run(objection.Of, func(t *testing.T) {
			objections := []Objection{objection}
			isAllowed := func(overrides []nodeselect.Override, content string) bool {
				return len(RemoveOverridden(objections, ResolveOverrides(overrides, content))) == 0
			}
			refusal := &Error{Objections: objections, ContentID: contentID}
			if objection.Rule.ClearsByItself && strings.Contains(refusal.Error(), "revert") {
				t.Errorf("a revert does not resolve a condition of the node: %v", refusal)
			}
			printed := refusal.suggestedOverrides()
			if !isAllowed(printed, contentID) || isAllowed(printed, "000000000000") || isAllowed(printed, "") {
				t.Errorf("%v does not allow exactly its own content", printed)
			}
			if warnings := OverrideWarnings(printed, nil); len(warnings) > 0 {
				t.Errorf("warnings for the printed override: %q", warnings)
			}
			released := []nodeselect.Override{{Guard: objection.Rule.Alias, Of: objection.Of}}
			if !isAllowed(released, contentID) || len(OverrideWarnings(released, nil)) != 1 {
				t.Errorf("%v has to work, with a warning", released)
			}
			if text := NewError(objections).Error(); strings.Contains(text, "overrides:") {
				t.Errorf("an unlimited override is offered: %s", text)
			}
		})
	}
}

func TestStanding_LastControlPlanePodExpiresWithAnUpgrade(t *testing.T) {
	set := node(t, "etcd=etcd:3.6.11 kube-apiserver=a:v1.37.2")
	upgraded := node(t, "etcd=etcd:3.6.11 kube-apiserver=a:v1.37.3")
	printed := (&Error{Objections: Check(Change{Before: set})}).suggestedOverrides()
	released := []nodeselect.Override{{Guard: nodeselect.LastControlPlanePod, Of: "kube-system/etcd, kube-system/kube-apiserver"}}

	if left := RemoveOverridden(Check(Change{Before: set}), printed); len(left) > 0 || len(OverrideWarnings(printed, set)) != 1 {
		t.Errorf("%v has to work, with a warning; standing: %v", printed, left)
	}
	if len(RemoveOverridden(Check(Change{Before: upgraded}), printed)) != 1 || len(OverrideWarnings(printed, upgraded)) > 0 {
		t.Errorf("%v is still in force after an upgrade", printed)
	}
	if left := RemoveOverridden(Check(Change{Before: upgraded}), released); len(left) > 0 || len(OverrideWarnings(released, upgraded)) != 1 {
		t.Errorf("%v has to work, with a warning; standing: %v", released, left)
	}
}

func TestError_RollbackPrintsTheWholeCommand(t *testing.T) {
	refusal := &Error{
		Cause:             CauseRollback,
		Objections:        []Objection{DuplicatePod.Object("it is in the way", "ann's copy"), {Rule: TwoEtcdMembers, Of: "2 members"}},
		ExistingOverrides: []nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "a -> b"}},
	}
	const want = `perch rollback --override 'EtcdVersion: a -> b' --override 'DuplicatePod: ann'\''s copy' --override 'TwoEtcdMembers: 2 members'`
	if text := refusal.Error(); !strings.HasSuffix(text, "\n"+want) || strings.Contains(text, "perch.yaml") || strings.Contains(text, "revert") {
		t.Errorf("got:\n%s", text)
	}
}

func TestRemoveOverridden_IgnoresAnOverrideWithoutASubject(t *testing.T) {
	objection := KubeletNotReady.Object("it is starting")
	if len(RemoveOverridden([]Objection{objection}, []nodeselect.Override{{Guard: objection.Rule.Alias}})) == 0 {
		t.Error("an override without a subject disables the guard")
	}
}

func TestOverrideWarnings_ReportsAnOverrideThatStillAllowsRemovingEtcd(t *testing.T) {
	server := apiServerWithFlags(t, "--etcd-servers=http://localhost:2379")
	overrides := []nodeselect.Override{{Guard: nodeselect.LastControlPlanePod, Of: "kube-system/etcd 3.6.11 used by kube-system/api"}}
	if warnings := OverrideWarnings(overrides, server); len(warnings) != 0 {
		t.Errorf("warnings without etcd = %v, want none", warnings)
	}
	if warnings := OverrideWarnings(overrides, append(server, podWithFlags(t, "etcd", etcd, "3.6.11-0", ""))); len(warnings) != 1 {
		t.Errorf("warnings with etcd = %v, want one", warnings)
	}
}
