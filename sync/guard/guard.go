// Package guard checks a change for known hazards before anything is written.
//
// Each objection belongs to a rule of the table in rules.go. An operator can force a refused change by adding an override
// to the fleet file, exactly as the refusal prints it. Because the match is exact, a leftover override does not cover the
// next change. The subject of an objection never includes a node name, so one override applies to all nodes.
//
// Check considers the manifests of a single node, CheckHost and CheckConnections also its machine, and CheckCluster the version
// skew between nodes. CheckHarm finds the settings with which the control plane stays healthy, but harms the cluster.
package guard

import (
	"fmt"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Change describes the effect of a revision on a node.
type Change struct {
	// Before holds all known Pods on the node, whether found in the manifest directory or confirmed.
	Before render.Manifests
	// Stopped holds the confirmed Pods whose manifests are missing from the node. Their data still counts.
	Stopped render.Manifests
	// Confirmed holds the Pods of the confirmed revision, which another tool may have overwritten. It is empty outside a node.
	Confirmed render.Manifests
	// Adopted lists the files in Before that the change takes over from another installer. It is empty outside a node.
	Adopted []string
	// After holds all Pods on the node after the change.
	After render.Manifests
	// KubeletVersion is the kubelet's version, such as "v1.37.2". If it is empty, the kubelet is not checked.
	KubeletVersion string
	// HighestVersion is the highest effective minor version that an API server has had on the node, or empty.
	HighestVersion string
	// HighestMinCompatibility is the highest --min-compatibility-version that an API server has had on the node, or empty.
	HighestMinCompatibility string
	// Node holds the other node properties that the guards check.
	Node Node
	// IsDriftRepair is true if the change reverts manual edits, so the existing data already matches After.
	IsDriftRepair bool
	// IsRemedy is true if the change restores a stored revision, or replaces a failed change.
	IsRemedy bool

	// RevertsUpgrade is true if an operator is reverting an upgrade that was made directly on the node. Such a change
	// cannot be split into several commits.
	RevertsUpgrade bool

	// RunningVersions maps images to the versions that their running components have reported. It is used for images
	// without a version tag.
	RunningVersions map[string]string
	// ReadFile reads the files of the Pods. It is nil outside a node.
	ReadFile FileReader
	// Baseline is Before without the manifests of an unfinished change that this one replaces. It is nil if there is no
	// such change.
	Baseline *render.Manifests
}

// establishedPods returns the Pods that the cluster depends on. A fix may drop a flag or a Pod that was only added by
// the failed change.
func (c Change) establishedPods() render.Manifests {
	return ptr.Deref(c.Baseline, c.Before)
}

// Objection is a reason to refuse a change.
type Objection struct {
	Rule *Rule
	// Of is the subject of the objection, which an override must match. It has the form of Rule.Subject.
	Of string
	// Reason explains the objection and how to resolve it.
	Reason string
	// Advice holds the two parts of Reason, if they are known.
	Advice lifecycle.Advice
	// Pod is the namespace/name of the Pod with a harmful setting, and harm identifies that setting. Other rules set neither.
	Pod string
	harm

	// FormerOf is the subject that earlier releases printed. Overrides may still use it.
	FormerOf string
	// CoveredBy is an override of another rule that lifts this objection too, or the zero value.
	CoveredBy nodeselect.Override
}

// String formats the objection as it appears in a refusal.
func (o Objection) String() string { return fmt.Sprintf("%s: %s: %s", o.Rule.Name, o.Of, o.Reason) }

// Override returns the override for the objection, without a limit to one commit.
func (o Objection) Override() nodeselect.Override {
	return nodeselect.Override{Guard: nodeselect.Guard(o.Rule.Name), Of: o.Of}
}

func (o Objection) isOverriddenBy(override nodeselect.Override) bool {
	if hasEffectOf(override, o.CoveredBy) {
		return true
	}
	if override.Of == "" || !o.Rule.acceptsName(override.Guard) {
		return false
	}
	needsVersion := o.Rule.OutlastsUpgrades && override.Guard == o.Rule.Alias
	return override.Of == o.FormerOf || (override.Of == o.Of && !needsVersion)
}

// Check returns the objections to a change in a stable order. The version guards skip Pods whose version is unknown;
// see VersionWarnings.
func Check(c Change) []Objection {
	introduced, _ := c.checkPods()
	return slices.Concat(checkEtcdVersionChanges(c), checkFinalUpgrade(c), checkDowngradeLimit(c), checkMinCompatibility(c),
		checkVersionSkew(c), introduced, checkControlPlaneRemoval(c), checkEtcdInUse(c), checkEtcdData(c), checkAPIServerFlags(c), checkProbeTargets(c), checkKMSPlugins(c),
		checkUnrehearsedFlags(c))
}

// RemoveOverridden returns the objections that match none of the overrides. Overrides that are limited to a commit's
// content match only after ResolveOverrides.
func RemoveOverridden(objections []Objection, overrides []nodeselect.Override) []Objection {
	return slices.DeleteFunc(slices.Clone(objections), func(o Objection) bool {
		return slices.ContainsFunc(overrides, o.isOverriddenBy)
	})
}
