package explain

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

func TestWhatAChangeDoesToAStandIn(t *testing.T) {
	manifest := func(image, annotations string) *render.Manifest {
		m, err := render.Parse("dns.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: dns, namespace: kube-system, annotations: {"+annotations+"}}\nspec: {containers: [{name: c, image: \""+image+"\"}]}\n"))
		if err != nil {
			t.Fatal(err)
		}
		return &m
	}
	const standsIn = "perch/stands-in-for: app=dns"
	for _, c := range []struct {
		name      string
		old, next *render.Manifest
		effect    string
		why       string
	}{
		{"a new one", nil, manifest("dns:1", standsIn), "stands by", "becomes a stand-in"},
		{"one that was a static Pod", manifest("dns:1", "a: b"), manifest("dns:1", standsIn), "stands by", "becomes a stand-in"},
		{"one that changes while it rests", manifest("dns:1", standsIn), manifest("dns:2", standsIn), "stands by", "changed: "},
		{"one that changes while it runs", manifest("dns:1", standsIn+`, perch/digest: x, perch/attempt: "1"`), manifest("dns:2", standsIn), "restarts", "changed: "},
	} {
		change := manifestdir.Change{Action: manifestdir.Replace, File: "dns.yaml", Old: c.old, New: c.next}
		if c.old == nil {
			change.Action = manifestdir.Add
		}
		e := DescribeChange(change)
		if e.Effect() != c.effect || e.Restart != (c.effect == "restarts") || !strings.Contains(e.Reason, c.why) {
			t.Errorf("%s: %s, restarts %v: %s", c.name, e.Effect(), e.Restart, e.Reason)
		}
	}
}
