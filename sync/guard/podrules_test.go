package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// withSpec is a node whose one Pod has more in its spec.
func withSpec(t *testing.T, image, more string) render.Manifests {
	t.Helper()
	m, err := render.Parse("web.yaml", []byte(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "kube-system"}, "spec": {`+more+
		`"containers": [{"name": "web", "image": "`+image+`"}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	return render.Manifests{m}
}

func TestAPodThatAnOlderKubeletRefusesIsNotWritten(t *testing.T) {
	const mode = `"volumes": [{"name": "v", "emptyDir": {"mode": 448}}], `
	const of = "kubelet 1.35 with kube-system/web spec.volumes[0].emptyDir.mode"
	after := withSpec(t, "i:2", mode)
	objects(t, Change{After: after, KubeletVersion: "v1.35.4"}, nodeselect.VersionSkew, of)
	objects(t, Change{Before: withSpec(t, "i:1", ""), After: after, KubeletVersion: "v1.35.4"}, nodeselect.VersionSkew, of)
	objects(t, Change{After: after, KubeletVersion: ""}, nodeselect.VersionSkew)
	objects(t, Change{After: after, KubeletVersion: "v1.35.4", IsDriftRepair: true}, nodeselect.VersionSkew)
	objects(t, Change{Before: after, After: after, KubeletVersion: "v1.35.4"}, nodeselect.VersionSkew)
	before := Change{Before: withSpec(t, "i:1", mode), After: after, KubeletVersion: "v1.35.4"}
	objects(t, before, nodeselect.VersionSkew)
	if said := PreexistingObjections(before); len(said) != 1 || said[0].Of != of {
		t.Errorf("what was so before: %v", said)
	}
}

func TestAPodThatNeedsAnAPIServerAtEachBootIsNotWritten(t *testing.T) {
	affinity := func(term string) string {
		return `"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{` + term + `}]}}}, `
	}
	for name, tt := range map[string]struct {
		spec  string
		field string // that is objected to; empty: none
	}{
		"none":                            {"", ""},
		"the role of a node":              {`"nodeSelector": {"node-role.kubernetes.io/control-plane": ""}, `, "spec.nodeSelector"},
		"a zone":                          {affinity(`"matchExpressions": [{"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a"]}]`), "spec.affinity.nodeAffinity"},
		"that a label is there":           {affinity(`"matchExpressions": [{"key": "gpu", "operator": "Exists"}]`), "spec.affinity.nodeAffinity"},
		"that a label is not there":       {affinity(`"matchExpressions": [{"key": "gpu", "operator": "DoesNotExist"}]`), ""},
		"this very node":                  {affinity(`"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["cp-1"]}]`), ""},
		"the system and its architecture": {`"nodeSelector": {"kubernetes.io/os": "linux", "kubernetes.io/hostname": "cp-1"}, `, ""},
		"a label that the kubelet gives":  {`"nodeSelector": {"disk": "ssd"}, `, ""},
		"what is only preferred": {`"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference":
			{"matchExpressions": [{"key": "gpu", "operator": "Exists"}]}}]}}, `, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if tt.field != "" {
				want = []string{"kube-system/web " + tt.field}
			}
			node := Node{Name: "cp-1", Labels: map[string]string{"disk": "ssd"}}
			c := Change{Before: withSpec(t, "i:1", ""), After: withSpec(t, "i:2", tt.spec), Node: node}
			objects(t, c, nodeselect.KubeletNotReady, want...)
			c.Before = withSpec(t, "i:1", tt.spec) // and has run so
			objects(t, c, nodeselect.KubeletNotReady)
			if said := PreexistingObjections(c); len(said) != len(want) || len(want) > 0 && !strings.Contains(said[0].Reason, "boots") {
				t.Errorf("what was so before: %v", said)
			}
		})
	}
}
