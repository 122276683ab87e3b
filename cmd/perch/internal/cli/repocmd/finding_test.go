package repocmd

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/render"
)

func TestTheSameFindingOfManyNodesIsOne(t *testing.T) {
	var fs findingSet
	for i := range 37 {
		node := fmt.Sprintf("cp-%d", i+1)
		fs.addError(node, render.Problems{
			{Overlay: "a", File: "base/p.yaml", Line: 3, Pod: "n/p", Field: "spec", Message: "is meant for another node than " + node},
			{Overlay: "b", File: "base/p.yaml", Line: 3, Pod: "n/p", Field: "spec", Message: "is meant for another node than " + node},
		})
	}
	fs.addError("cp-1", render.Problems{{Overlay: "a", File: "base/p.yaml", Line: 4, Pod: "n/p", Field: "spec", Message: "is meant for another node than cp-1"}})
	fs.addError("cp-2", errors.New("rendering took too long"))
	list := fs.list()
	if len(list) != 3 || len(list[0].Nodes) != 37 || !reflect.DeepEqual(list[0].Overlays, []string{"a", "b"}) || !reflect.DeepEqual(list[1].Nodes, []string{"cp-1"}) {
		t.Fatalf("%+v", list)
	}
	for i, want := range []string{"in 2 overlays: a, b, on 37 nodes: cp-1, cp-2, cp-3, cp-4, …", "in overlay a, on node cp-1", "on node cp-2"} {
		if where := list[i].describeScope(40); where != want {
			t.Errorf("%q, want %q", where, want)
		}
	}
	if where := list[0].describeScope(37); where != "in 2 overlays: a, b, on all 37 nodes" {
		t.Error(where)
	}
}

func TestMarkupOfTheRepositoryIsEscaped(t *testing.T) {
	c := Comparison{Nodes: 2, ChangedNodes: 1, Restarts: 1, From: comparedRevision{"main", strings.Repeat("0", 40), "<img src=x> @team [a](b) `c` *d* | e"},
		Changes: []comparedChange{{Change: explain.Change{Pod: "n/p", File: "n_p.yaml", Reason: "changed: a|b`c`\n| x", Diff: "+ ```\n+ </details>\n"}, Nodes: []string{"cp-1"}}},
		Errors:  []finding{{Message: "`\n\n# heading", Nodes: []string{"cp-1"}}}}
	var out bytes.Buffer
	if err := c.printMarkdown(&out); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"<img", "@team", " [a](b)", "`c`", "*d*", "\n# heading", "\n| x", "\n```diff"} {
		if strings.Contains(strings.ReplaceAll(strings.ReplaceAll(out.String(), `\*`, ""), "\\`", ""), bad) {
			t.Errorf("%q stands in\n%s", bad, out.String())
		}
	}
	if !strings.Contains(out.String(), "\n````diff\n+ ```\n+ </details>\n````\n") {
		t.Errorf("the fence is closed by the diff:\n%s", out.String())
	}
	c.Changes[0].Diff = strings.Repeat("x", maxCommentBytes+1)
	out.Reset()
	if err := c.printMarkdown(&out); err != nil || out.Len() > 2000 || !strings.Contains(out.String(), "omitted") {
		t.Errorf("%d bytes, %v", out.Len(), err)
	}
	c.Changes = slices.Repeat([]comparedChange{{Change: explain.Change{Pod: "kube-system/etcd", File: "kube-system_etcd.yaml", Reason: "changed: spec.containers[etcd].image", Diff: strings.Repeat("x", 500)}, Nodes: []string{"cp-1"}}}, 1000)
	for i := range c.Changes {
		c.Changes[i].Pod += strconv.Itoa(i) // Changes to the same Pod would share a row.
	}
	c.Errors, c.Warnings = slices.Repeat(c.Errors, 2000), slices.Repeat(c.Errors, 2000)
	out.Reset()
	if err := c.printMarkdown(&out); err != nil || out.Len() > 65_536 {
		t.Errorf("GitHub does not take %d bytes, %v", out.Len(), err)
	}
}
