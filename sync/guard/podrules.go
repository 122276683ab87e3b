package guard

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// Node is what decides, besides its kubelet's version, which Pods a node runs.
type Node struct {
	Name     string            // empty: not known, and node affinity is not judged
	Labels   map[string]string // that the kubelet gives its Node itself: --node-labels
	Features map[string]bool   // the kubelet's feature gates
	HasURL   bool              // it has Pods from a staticPodURL besides
}

// AsBefore returns the objections that apply to the Pods in place already. They refuse nothing, and are only logged.
func AsBefore(c Change) []Objection {
	_, asBefore := c.podRules()
	return asBefore
}

// podRules objects to Pods that this node's kubelet would not run, or not after each boot. It separates new objections from those that applied before. A
// heal gets none: its Pods have run here.
func (c Change) podRules() (worse, asBefore []Objection) {
	for _, m := range c.After {
		old := c.Before.Of(m.File)
		if m.Pod == nil || c.Undoes || old != nil && old.Digest == m.Digest {
			continue
		}
		objections := c.ofPod(m)
		var before []Objection
		if len(objections) > 0 && old != nil && old.Pod != nil {
			before = c.ofPod(*old)
		}
		for _, o := range objections {
			if slices.ContainsFunc(before, func(b Objection) bool { return b.Of == o.Of }) {
				asBefore = append(asBefore, o)
			} else {
				worse = append(worse, o)
			}
		}
	}
	return worse, asBefore
}

func (c Change) ofPod(m render.Manifest) []Objection {
	return slices.Concat(refusedFields(c, m), offlineLabels(c, m), standInBesideURL(c, m))
}

// refusedFields are those that a kubelet of this version, with these features, refuses or does not know.
func refusedFields(c Change, m render.Manifest) (all []Objection) {
	v, err := version.ParseMajorMinor(c.Kubelet)
	if err != nil {
		return nil
	}
	for _, p := range (podcheck.Kubelet{Version: c.Kubelet, Features: c.Node.Features}).Refuses(m.Content()) {
		// The Of text is a released identifier. Do not change it.
		all = append(all, Objection{
			Guard: nodeselect.VersionSkew,
			Of:    "kubelet " + v.String() + " with " + m.String() + " " + p.Field,
			Reason: p.Message + "; a kubelet drops a file that it refuses, and ends the Pod; leave the field out, " +
				"or first bring this node's kubelet to a version that has it on",
		})
	}
	return all
}

// offlineLabels objects to node affinity that holds only as long as there is an API server to ask.
func offlineLabels(c Change, m render.Manifest) []Objection {
	if c.Node.Name == "" {
		return nil
	}
	field := podcheck.NeedsAPI(m.Pod, c.Node.Name, c.Node.Labels)
	if field == "" {
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{
		Guard: nodeselect.KubeletNotReady,
		Of:    m.String() + " " + field,
		Reason: "it asks for labels that the kubelet learns from the API server alone: when this node boots without one, the kubelet refuses " +
			"the Pod (NodeAffinity) and does not try it again; leave the field out, since perch.yaml selects the nodes, or ask for a label of the kubelet's --node-labels",
	}}
}
