// Package guard checks a change for known hazards before anything is written.
//
// An operator can force a refused change by adding an override to the fleet file, exactly as the refusal prints it.
// Because the match is exact, a leftover override does not cover the next change. The subject of an objection never
// includes a node name, so one override applies to all nodes.
//
// Check considers the manifests of a single node, CheckHost and CheckConnections also its machine, and CheckCluster the version
// skew between nodes.
package guard

import (
	"fmt"
	"slices"
	"strings"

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
	Guard nodeselect.Guard
	// Of is the subject of the objection, which an override must match. It is the same on every node. Users copy it
	// into their fleet files, so its format must never change.
	Of string
	// Reason explains the objection and how to resolve it.
	Reason string
	// Advice holds the two parts of Reason, if they are known.
	Advice lifecycle.Advice

	// FormerOf is the broader subject that earlier releases printed. Overrides may still use it.
	FormerOf string
	// IsTransient is true if the objection is expected to clear without intervention, so no override is suggested.
	IsTransient bool
	// BorrowsGuard is true if the name of the guard does not describe the objection. Such an objection uses an existing
	// name, because released agents reject a fleet file with any other.
	BorrowsGuard bool
	// PreventsStart is true if the component would exit because its version does not accept one of its flags.
	PreventsStart bool
	// KeepsServers is true if the objection concerns the removal of a Pod that no request to the cluster passes through.
	KeepsServers bool
}

// String formats the objection as it appears in a refusal. A borrowed name appears only in the override.
func (o Objection) String() string {
	if o.BorrowsGuard {
		return o.Of + ": " + o.Reason
	}
	return fmt.Sprintf("%s: %s: %s", o.Guard, o.Of, o.Reason)
}

func (o Objection) isOverriddenBy(override nodeselect.Override) bool {
	matchesFormerOf := o.FormerOf != "" && override.Of == o.FormerOf
	return override.Guard == o.Guard && (override.Of == o.Of || matchesFormerOf)
}

// Check returns the objections to a change in a stable order. The version guards skip Pods whose version is unknown;
// see VersionWarnings.
func Check(c Change) []Objection {
	introduced, _ := c.checkPods()
	return slices.Concat(checkEtcdVersionChanges(c), checkFinalUpgrade(c), checkDowngradeLimit(c), checkMinCompatibility(c),
		checkVersionSkew(c), introduced, checkControlPlaneRemoval(c), checkEtcdInUse(c), checkEtcdData(c), checkAPIServerFlags(c), checkProbeTargets(c), checkKMSPlugins(c),
		checkUnrehearsedFlags(c))
}

// KubeletNotReadyObjection returns the objection to a change that the kubelet would not apply.
func KubeletNotReadyObjection(reason string) Objection {
	// The Of text is a released identifier. Do not change it.
	return Objection{Guard: nodeselect.KubeletNotReady, Of: kubelet, Reason: reason}
}

// UnmanagedFileObjection returns the objection to a change that conflicts with an unmanaged file. The file name must
// not include the directory, which may differ between nodes.
func UnmanagedFileObjection(file, reason string) Objection {
	// A fleet file cannot contain invalid UTF-8.
	// The Of text is a released identifier. Do not change it.
	return Objection{Guard: nodeselect.ForeignFile, Of: strings.ToValidUTF8(file, "\uFFFD"), Reason: reason}
}

// RemoveOverridden returns the objections that match none of the overrides. Overrides that are limited to a commit's
// content match only after ResolveOverrides.
func RemoveOverridden(objections []Objection, overrides []nodeselect.Override) []Objection {
	return slices.DeleteFunc(slices.Clone(objections), func(o Objection) bool {
		return slices.ContainsFunc(overrides, o.isOverriddenBy)
	})
}
