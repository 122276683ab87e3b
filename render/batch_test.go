package render

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// fleet has valid overlays, and others: that clash, that are for one node only, whose Pods have long names, and that are broken
// in the kustomization, in kustomize or in a Pod.
var fleet = func() string {
	var b strings.Builder
	overlay := func(name, content string) {
		fmt.Fprintf(&b, "-- %s/kustomization.yaml --\nresources: [p.yaml]\n-- %s/p.yaml --\napiVersion: v1\nkind: Pod\n%s\n", name, name, content)
	}
	const spec = "spec: {hostNetwork: true, containers: [{name: c, image: example.com/c, ports: [{containerPort: 80}]}]}"
	overlay("well", "metadata: {name: a, namespace: kube-system}\n"+spec)
	overlay("port", "metadata: {name: b, namespace: kube-system}\n"+spec)
	overlay("twice", "metadata: {name: a, namespace: kube-system}\nspec: {containers: [{name: c, image: example.com/c}]}")
	overlay("meant", "metadata: {name: m, namespace: kube-system}\nspec: {nodeName: cp-1, containers: [{name: c, image: example.com/c}]}")
	overlay("long", "metadata: {name: "+strings.Repeat("a", 240)+", namespace: n}\nspec: {containers: [{name: c, image: example.com/c}]}")
	overlay("longer", "metadata: {name: "+strings.Repeat("b", 210)+", namespace: kube-system}\nspec: {containers: [{name: c, image: example.com/c}]}")
	overlay("field", "metadata: {name: f, namespace: kube-system}\nspec: {containers: [{name: c, image: example.com/c, imagee: cp-1}]}")
	overlay("kind", "metadata: {name: a-, namespace: kube-system}\nspec: {containers: [{name: c, image: example.com/c}]}")
	b.WriteString("-- walk/kustomization.yaml --\nresources: [nothing.yaml]\n")
	b.WriteString("-- kustomize/kustomization.yaml --\nresources: [../well]\npatches: [{patch: '[{op: remove, path: /nothing}]', target: {kind: Pod}}]\n")
	return b.String()
}()

var fleetOverlays = []string{"well", "port", "twice", "meant", "long", "longer", "field", "kind", "walk", "kustomize", "../well", "a\nb"}

func TestABatchGivesEachNodeWhatOverlaysGives(t *testing.T) {
	tree := treeOf(fleet)
	sets := [][]string{{}, fleetOverlays, {"well", "well"}, {"meant", "longer"}, {"port", "twice"}}
	for _, a := range fleetOverlays {
		sets = append(sets, []string{a}, []string{a, "well"})
	}
	nodes := []string{"cp-1", "cp-2", "cp-10", "cp.1", strings.Repeat("n", 42), strings.Repeat("n", 43), strings.Repeat("m", 43), "CP_1", ""}
	b := NewBatch(tree)
	for _, node := range nodes {
		for _, set := range sets {
			want, wantErr := Overlays(t.Context(), tree, set, node)
			for range 2 { // and what is remembered
				got, err := b.Overlays(t.Context(), set, node)
				if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
					t.Errorf("%q on %q:\n%v, %v\nwant\n%v, %v", set, node, got, err, want, wantErr)
				}
			}
		}
	}
}

// counted has the overlays of which kustomize was run.
type counted struct {
	mu   sync.Mutex
	runs []string
	fail error
}

func (c *counted) run(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs = append(c.runs, strings.TrimPrefix(dir, memoryRoot+"/")); c.fail != nil {
		return nil, c.fail
	}
	return runKustomize(memory, dir)
}

func TestAThousandNodesCostOneRenderingOfEachOverlay(t *testing.T) {
	tree := treeOf(fleet)
	c := &counted{}
	b := renderer{limits: defaultLimits, run: c.run}.newBatch(tree, newContentCache())
	for i := range 1000 {
		ms, err := b.Overlays(t.Context(), []string{"well", "longer"}, fmt.Sprintf("node-%d", i))
		if err != nil || len(ms) != 2 {
			t.Fatal(ms, err)
		}
		ms[0] = Manifest{} // what one node does to its set is nothing to the others
	}
	if len(c.runs) != 2 {
		t.Errorf("kustomize has run for %q", c.runs)
	}
	later := treeOf(strings.Replace(fleet, "example.com/c, ports", "example.com/d, ports", 1))
	c.runs = nil
	next := b.Beside(later)
	before, _ := b.Overlays(t.Context(), []string{"well", "longer"}, "node-1")
	after, err := next.Overlays(t.Context(), []string{"well", "longer"}, "node-1")
	if err != nil || before.Digest() == after.Digest() || before.Of("a.yaml").Digest == after.Of("a.yaml").Digest {
		t.Errorf("the later tree renders as the earlier one does, or %v", err)
	}
	if len(c.runs) != 1 || c.runs[0] != "well" {
		t.Errorf("kustomize has run for %q, and only well has changed", c.runs)
	}
}

// Files, and bytes, are bounded for all of a node's overlays together.
func TestABatchKeepsTheLimitsOfANode(t *testing.T) {
	tree := treeOf(fleet)
	for name, set := range map[string]func(*limits){"files": func(l *limits) { l.maxFiles = 3 }, "bytes": func(l *limits) { l.maxReadBytes = 450 }} {
		r := renderer{limits: defaultLimits, run: runKustomize}
		set(&r.limits)
		b := r.newBatch(tree, newContentCache())
		for _, overlay := range []string{"well", "longer"} {
			if _, err := b.Overlays(t.Context(), []string{overlay}, "cp-1"); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		_, want := r.renderOverlays(t.Context(), tree, []string{"well", "longer"}, "cp-1")
		_, err := b.Overlays(t.Context(), []string{"well", "longer"}, "cp-1")
		if want == nil || !strings.Contains(want.Error(), "exceeds") || !reflect.DeepEqual(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

func TestABatchDoesNotCacheErrorsOfTheMachine(t *testing.T) {
	c := &counted{fail: transientError{errors.New("no memory")}}
	b := renderer{limits: defaultLimits, run: c.run}.newBatch(treeOf(fleet), newContentCache())
	if _, err := b.Overlays(t.Context(), []string{"well"}, "cp-1"); err == nil || errors.As(err, new(Problems)) {
		t.Fatal(err)
	}
	c.fail = nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.Overlays(ctx, []string{"well"}, "cp-1"); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if ms, err := b.Overlays(t.Context(), []string{"well"}, "cp-1"); err != nil || len(ms) != 1 {
		t.Error(ms, err)
	}
}

func TestAClashSaysWhere(t *testing.T) {
	for set, want := range map[string]string{
		"well port":  `well/p.yaml line 3: Pods kube-system/b and kube-system/a both use host port 80/TCP`,
		"well twice": `well/p.yaml line 3: Pod kube-system/a is defined twice: overlay "twice" (twice/p.yaml) and overlay "well" (well/p.yaml)`,
	} {
		if _, err := overlays(t, treeOf(fleet), strings.Fields(set)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", set, err)
		}
	}
}
