package repocmd

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

func TestDescribeScope_AbbreviatesNodes(t *testing.T) {
	list := []review.Finding{{Overlays: []string{"a", "b"}}, {Overlays: []string{"a"}, Nodes: []string{"cp-1"}}, {Nodes: []string{"cp-2"}}}
	for i := range 37 {
		list[0].Nodes = append(list[0].Nodes, fmt.Sprintf("cp-%d", i+1))
	}
	for i, want := range []string{"in 2 overlays: a, b, on 37 nodes: cp-1, cp-2, cp-3, cp-4, …", "in overlay a, on node cp-1", "on node cp-2"} {
		if where := describeScope(list[i], 40); where != want {
			t.Errorf("%q, want %q", where, want)
		}
	}
	if where := describeScope(list[0], 37); where != "in 2 overlays: a, b, on all 37 nodes" {
		t.Error(where)
	}
}

func TestMarkupOfTheRepositoryIsEscaped(t *testing.T) {
	c := Comparison{Nodes: 2, From: review.Revision{Name: "main", Commit: strings.Repeat("0", 40), Subject: "<img src=x> @team [a](b) `c` *d* | e"},
		Changes: review.Changes{ChangedNodes: 1, Restarts: 1, Pods: []review.PodChange{{Change: explain.Change{Pod: "n/p", File: "n_p.yaml", Reason: "changed: a|b`c`\n| x", Diff: "+ ```\n+ </details>\n"}, Nodes: []string{"cp-1"}}}},
		Errors:  []review.Finding{{Message: "`\n\n# heading", Nodes: []string{"cp-1"}}}}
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
	c.Pods[0].Diff = strings.Repeat("x", maxCommentBytes+1)
	out.Reset()
	if err := c.printMarkdown(&out); err != nil || out.Len() > 2000 || !strings.Contains(out.String(), "omitted") {
		t.Errorf("%d bytes, %v", out.Len(), err)
	}
	c.Pods = slices.Repeat([]review.PodChange{{Change: explain.Change{Pod: "kube-system/etcd", File: "kube-system_etcd.yaml", Reason: "changed: spec.containers[etcd].image", Diff: strings.Repeat("x", 500)}, Nodes: []string{"cp-1"}}}, 1000)
	for i := range c.Pods {
		c.Pods[i].Pod += strconv.Itoa(i) // Changes to the same Pod would share a row.
	}
	c.Errors, c.Warnings = slices.Repeat(c.Errors, 2000), slices.Repeat(c.Errors, 2000)
	c.Irreversible, c.Overridden = c.Errors, c.Errors
	out.Reset()
	if err := c.printMarkdown(&out); err != nil || out.Len() > 65_536 {
		t.Errorf("GitHub does not take %d bytes, %v", out.Len(), err)
	}
}

func TestChangeGroup_ListsRareValuesOfManyNodes(t *testing.T) {
	var group changeGroup
	for i := range 2 * maxRowValues {
		nodes := []string{fmt.Sprint("a-", i), fmt.Sprint("b-", i)}
		group = append(group, review.PodChange{Nodes: nodes, Details: []explain.Detail{{Subject: "--zone", New: new(strconv.Itoa(i))}}})
	}
	group = append(group, review.PodChange{Nodes: []string{"last"}, Details: []explain.Detail{{Subject: "--zone", New: new("typo")}}})
	cell := group.formatDetails()
	if !strings.HasPrefix(cell, "adds `--zone` `typo` on last; `0` on a-0, b-0; ") || !strings.HasSuffix(cell, "; and 8 other values in the diff") {
		t.Error(cell)
	}
}
