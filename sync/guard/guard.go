// Package guard says what speaks against a change before anything is written.
//
// A change that a guard objects to can be made all the same: the fleet file names what it overrides, exactly as the
// refusal prints it. So an override that is left behind does not cover the next thing. What an objection is about never
// names a node, so that one entry serves all of them.
//
// A guard sees one node. That the other nodes' API servers are in step too is for whoever changes the fleet.
package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Change is what a revision would do to a node.
type Change struct {
	Before  render.Manifests // all Pods in place that perch knows of, found or confirmed
	After   render.Manifests // the node's whole set afterwards
	Kubelet string           // its version, like "v1.37.2"; empty is not known, and not judged
	Node    Node
	Undoes  bool // it undoes what somebody has changed by hand, so the data are After's already

	PutsBack bool // an operator has an upgrade undone that was made on the node: nobody could split that into commits

	// RunningVersions has the versions that running components have reported, by image. They count for images that name no version.
	RunningVersions map[string]string
	// Baseline is Before without the manifests of an unfinished change that this one replaces. It is nil if there is no such change.
	Baseline *render.Manifests
}

// established returns the Pods that the cluster has come to rely on. A fix may drop a flag or a Pod that only the failed change has added.
func (c Change) established() render.Manifests {
	if c.Baseline != nil {
		return *c.Baseline
	}
	return c.Before
}

// Objection is one thing that speaks against a change.
type Objection struct {
	Guard  nodeselect.Guard
	Of     string // what it is about, the same on every node: what an override has to name
	Reason string // why it is refused and what to do instead, for a person

	FormerOf    string // the broader text that earlier releases printed for Of, which overrides may still name
	IsTransient bool   // it is expected to clear by itself, so a refusal offers no override
}

// String returns the objection as a refusal lists it.
func (o Objection) String() string { return fmt.Sprintf("%s: %s: %s", o.Guard, o.Of, o.Reason) }

func (o Objection) isNamedBy(override nodeselect.Override) bool {
	return override.Guard == o.Guard && (override.Of == o.Of || o.FormerOf != "" && override.Of == o.FormerOf)
}

// Objections returns what speaks against a change, in the same order each time. The version guards skip a Pod whose version is unknown;
// see VersionWarnings.
func Objections(c Change) []Objection {
	worse, _ := c.podRules()
	return slices.Concat(etcdMoves(c), versionSkew(c), worse, lastControlPlanePod(c), etcdInUse(c), apiServerFlags(c))
}

// KubeletNotReady objects to any change while the kubelet would not carry it out.
func KubeletNotReady(reason string) Objection {
	// The Of text is a released identifier. Do not change it.
	return Objection{Guard: nodeselect.KubeletNotReady, Of: kubelet, Reason: reason}
}

// ForeignFile objects to a change that a file which is not perch's is in the way of. The file is named without its
// folder, which may be another one on the next node.
func ForeignFile(file, reason string) Objection {
	// A name that is not UTF-8 could not be written into a fleet file.
	// The Of text is a released identifier. Do not change it.
	return Objection{Guard: nodeselect.ForeignFile, Of: strings.ToValidUTF8(file, "\uFFFD"), Reason: reason}
}

// Standing returns the objections that no override names. Overrides that are limited to a commit's content count only after ResolveOverrides.
func Standing(objections []Objection, overrides []nodeselect.Override) []Objection {
	return slices.DeleteFunc(slices.Clone(objections), func(o Objection) bool {
		return slices.ContainsFunc(overrides, o.isNamedBy)
	})
}
