package guard

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Node holds the properties, other than the kubelet's version, that determine which Pods a node can run.
type Node struct {
	// Name is the node's name. If it is empty, node affinity is not checked.
	Name string
	// Labels holds the labels from the kubelet's --node-labels flag.
	Labels map[string]string
	// FeatureGates holds the kubelet's feature gates.
	FeatureGates map[string]bool
	// HasStaticPodURL is true if the kubelet also reads Pods from a staticPodURL.
	HasStaticPodURL bool
}

// PreexistingObjections returns the objections that already apply to the installed Pods. They are logged but do not
// block the change.
func PreexistingObjections(c Change) []Objection {
	_, preexisting := c.checkPods()
	return preexisting
}

// checkPods objects to Pods that this node's kubelet would not run, either at all or after a reboot. It separates the
// objections that the change introduces from preexisting ones. Drift repairs are exempt because their Pods have already
// run on this node.
func (c Change) checkPods() (introduced, preexisting []Objection) {
	for _, m := range c.After {
		old := c.Before.Of(m.File)
		isUnchanged := old != nil && old.Digest == m.Digest
		if m.Pod == nil || c.IsDriftRepair || isUnchanged {
			continue
		}
		objections := c.checkPod(m)
		var before []Objection
		if len(objections) > 0 && old != nil && old.Pod != nil {
			before = c.checkPod(*old)
		}
		for _, o := range objections {
			if slices.ContainsFunc(before, func(b Objection) bool { return b.Of == o.Of }) {
				preexisting = append(preexisting, o)
			} else {
				introduced = append(introduced, o)
			}
		}
	}
	return introduced, preexisting
}

func (c Change) checkPod(m render.Manifest) []Objection {
	return slices.Concat(checkPodFields(c, m), checkCommands(m), checkNodeAffinity(c, m), checkStandIn(c, m),
		checkEmulationOnlyFlags(m), checkMinCompatibilityRange(m))
}

// checkPodFields objects to fields that the kubelet rejects or ignores, given its version and feature gates.
func checkPodFields(c Change, m render.Manifest) (objections []Objection) {
	v, err := version.ParseMajorMinor(c.KubeletVersion)
	if err != nil {
		return nil
	}
	for _, p := range (podcheck.Kubelet{Version: c.KubeletVersion, Features: c.Node.FeatureGates}).Validate(m.Content()) {
		reason := p.Message + "; the kubelet ignores an invalid manifest and terminates its Pod; remove the field, or first upgrade this " +
			"node's kubelet to a version that enables it"
		objections = append(objections, KubeletPodField.Object(reason, v, m, p.Field))
	}
	return objections
}

// NewerKubeletWarnings returns a warning for each field that checkPodFields accepts only because the kubelet is newer than
// perch's Kubernetes libraries.
func NewerKubeletWarnings(set render.Manifests, kubelet podcheck.Kubelet) (warnings []lifecycle.Advice) {
	for _, m := range set {
		for _, field := range kubelet.FindUncertainFields(m.Content()) {
			warnings = append(warnings, lifecycle.Advice{
				Problem: fmt.Sprintf("kubelet %s is newer than this perch, and may ignore %s of Pod %s", kubelet.Version, field, m),
				Fix:     "upgrade perch, or enable the field's feature gate in the kubelet's configuration",
			})
		}
	}
	return warnings
}

// checkNodeAffinity objects to a node selector or affinity that matches only while an API server is available.
func checkNodeAffinity(c Change, m render.Manifest) []Objection {
	if c.Node.Name == "" {
		return nil
	}
	field := podcheck.FindAPIDependentField(m.Pod, c.Node.Name, c.Node.Labels)
	if field == "" {
		return nil
	}
	const reason = "the Pod requires node labels that the kubelet can only get from the API server: if this node boots while " +
		"the API server is down, the kubelet rejects the Pod (NodeAffinity) and does not retry; remove the field, " +
		"since the fleet file already selects the nodes, or use a label from the kubelet's --node-labels"
	return []Objection{NodeAffinity.Object(reason, m, field)}
}
