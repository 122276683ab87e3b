package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

func TestAStandInNeedsAKubeletThatEndsPods(t *testing.T) {
	const text = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "dns", "namespace": "kube-system", "annotations": {"perch/stands-in-for": "app=dns"}}, "spec": {"containers": [{"name": "c", "image": "i:1"}]}}`
	standIn, err := render.Parse("dns.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	static, err := render.Parse("dns.yaml", []byte(strings.Replace(text, "perch/stands-in-for", "x", 1)))
	if err != nil {
		t.Fatal(err)
	}
	url := Node{HasStaticPodURL: true}
	objects(t, Change{After: render.Manifests{standIn}, Node: url}, nodeselect.KubeletNotReady, "kube-system/dns beside a staticPodURL")
	objects(t, Change{Before: render.Manifests{standIn}, After: render.Manifests{standIn}, Node: url}, nodeselect.KubeletNotReady)
	objects(t, Change{After: render.Manifests{static}, Node: url}, nodeselect.KubeletNotReady)
	objects(t, Change{After: render.Manifests{standIn}}, nodeselect.KubeletNotReady)
}
