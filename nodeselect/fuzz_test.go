package nodeselect

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// A fleet file is refused with reasons, or it selects the same paths each time, all of them inside the repository, and for
// the nodes that it says.
func FuzzFleet(f *testing.F) {
	example, err := os.ReadFile("../examples/fleet/perch.yaml")
	if err != nil {
		f.Fatal(err)
	}
	overlay := func(s string) string { return header + "overlays:\n" + s }
	for _, file := range []string{fleetFile, string(example), header + "allowEmpty: true\noverlays: []\n",
		"apiVersion: perch/v2\nkind: Fleet\noverlays: []\n", "kind: 'x\n", "apiVersion: 1\nkind: Fleet\n",
		overlay("- path: a\n"), overlay("- path: a\n  nodeNames: []\n"), overlay("- nodeSelector: {}\n"), overlay("- path: /etc\n  nodeSelector: {}\n"),
		overlay("- path: a/../../b\n  nodeSelector: {}\n"), overlay("- path: ..\n  nodeSelector: {}\n"), overlay("- path: ./a/\n  nodeSelector: {}\n"),
		overlay("- path: a\n  nodeSelector: {}\n- path: a\n  nodeNames: [x]\n"), overlay("- path: a\n  nodeNames: [x, \"[\"]\n"),
		overlay("- path: a\n  nodeNames: ['[^a-c]?\\*', '*-1']\n"), overlay("- path: .\n  nodeNames: [\"\"]\n"),
		overlay("- path: a\n  nodeSelector: {matchExpressions: [{key: a, operator: Is}]}\n"), overlay("- path: a\n  nodeSelector: {matchLabels: {a: \"b c\"}}\n"),
		overlay("- path: a\n  nodeSelector: {matchExpressions: [{key: zone, operator: NotIn, values: [a]}, {key: role, operator: Exists}, {key: x, operator: DoesNotExist}]}\n"),
		overlay("- path: a\n  nodeselector: {}\n  nodeNames: [x]\n"), overlay("- path: a\n  nodeSelector: null\n  nodeNames: [x]\n"),
		windowsFile, header + "overlays: []\nwindows:\n- {nodeNames: ['*'], schedule: 'TZ=0', duration: 1h}\n", header + "windows:\n- {nodeSelector: {}, schedule: ', * * * *', duration: -1h, timeZone: Local}\n",
		header + "allowEmpty: yes\noverlays: []\nwindows:\n- {nodeNames: [edge-7], schedule: '* * * * *', duration: 1m}\n- {nodeSelector: {}, schedule: 0 0 29 2 *, duration: 168h, timeZone: Pacific/Apia}\n",
		overlay("- path: a\n  nodeSelector: {matchLabels: {yes: a, \"true\": b}}\n"), overlay("- path: b\\c\n  nodeSelector: {}\n")} {
		f.Add([]byte(file), "cp-1", "node-role.kubernetes.io/control-plane=,zone=a")
		f.Add([]byte(file), "edge-7", "zone=b,role=")
		f.Add([]byte(file), "", "a=b c")
	}
	f.Fuzz(func(t *testing.T, data []byte, name, labels string) {
		fleet, err := Parse(data)
		if err != nil {
			refusedFleet(t, fleet, err)
			return
		}
		if again, err := Parse(data); err != nil || !reflect.DeepEqual(again, fleet) {
			t.Errorf("read again it is %+v, %v, and was %+v", again, err, fleet)
		}
		node := Node{Name: name, Labels: labelsOf(labels)}
		selects(t, fleet, node)
		waits(t, fleet, node)
		written, err := yaml.Marshal(fleet)
		if err != nil {
			t.Fatal(err)
		}
		back, err := Parse(written)
		if err != nil {
			t.Fatalf("what was accepted is refused when it is written anew: %v\n%s", err, written)
		}
		was, _ := fleet.Select(node)
		if is, _ := back.Select(node); !slices.Equal(was, is) {
			t.Errorf("written anew it selects %q, and did %q", is, was)
		}
		if was, is := waits(t, fleet, node), waits(t, back, node); was != is || fleet.AllowUrgent != back.AllowUrgent {
			t.Errorf("written anew %s, and did %s; urgent %v and %v", is, was, back.AllowUrgent, fleet.AllowUrgent)
		}
	})
}

func refusedFleet(t *testing.T, fleet Fleet, err error) {
	t.Helper()
	var problems strictyaml.FileError
	if !errors.As(err, &problems) || len(problems.Problems) == 0 || problems.File != File {
		t.Fatalf("refused without problems of the file: %v", err)
	}
	if !reflect.DeepEqual(fleet, Fleet{}) {
		t.Errorf("refused, but not empty: %+v", fleet)
	}
}

// labelsOf reads "a=b,c=d".
func labelsOf(text string) map[string]string {
	labels := map[string]string{}
	for _, pair := range strings.Split(text, ",") {
		key, value, _ := strings.Cut(pair, "=")
		labels[key] = value
	}
	return labels
}

func selects(t *testing.T, fleet Fleet, node Node) {
	t.Helper()
	paths, err := fleet.Select(node)
	if err != nil {
		if !errors.As(err, new(*NoMatchError)) || fleet.AllowEmpty || paths != nil {
			t.Errorf("an accepted file selects %q and fails: %v", paths, err)
		}
	} else if len(paths) == 0 && !fleet.AllowEmpty {
		t.Error("it selects nothing, and that is no error")
	}
	var want []string
	for _, o := range fleet.Overlays {
		if !fs.ValidPath(o.Path) || path.Clean(o.Path) != o.Path || strings.Contains(o.Path, "\\") {
			t.Errorf("the path %q was accepted", o.Path)
		}
		if isFor(o.Nodes, node) {
			want = append(want, o.Path)
		}
	}
	if !slices.Equal(paths, want) {
		t.Errorf("selects %q for %s, want %q", paths, node, want)
	}
}

// waits says when a node may change next. An accepted file has an answer for every node, and a node that a window is for waits
// for one.
func waits(t *testing.T, fleet Fleet, node Node) string {
	t.Helper()
	ws, err := fleet.Windows(node)
	if err != nil {
		t.Errorf("an accepted file has no windows: %v", err)
	}
	if named := slices.ContainsFunc(fleet.Maintenance, func(m Maintenance) bool { return isFor(m.Nodes, node) }); named != ws.HasWindows() {
		t.Errorf("a window is for %s: %v, and it has some: %v", node, named, ws.HasWindows())
	}
	return ws.Describe(time.Date(2026, time.November, 24, 12, 0, 0, 0, time.UTC))
}

// isFor says for which nodes something is in words of its own.
func isFor(o Nodes, node Node) bool {
	named := len(o.NodeNames) == 0 && o.NodeSelector != nil
	for _, pattern := range o.NodeNames {
		if ok, _ := path.Match(pattern, node.Name); ok {
			named = true
		}
	}
	if o.NodeSelector == nil {
		return named
	}
	for key, value := range o.NodeSelector.MatchLabels {
		if has, ok := node.Labels[key]; !ok || has != value {
			return false
		}
	}
	for _, e := range o.NodeSelector.MatchExpressions {
		has, ok := node.Labels[e.Key]
		holds := map[metav1.LabelSelectorOperator]bool{
			metav1.LabelSelectorOpIn:           ok && slices.Contains(e.Values, has),
			metav1.LabelSelectorOpNotIn:        !ok || !slices.Contains(e.Values, has),
			metav1.LabelSelectorOpExists:       ok,
			metav1.LabelSelectorOpDoesNotExist: !ok,
		}
		if !holds[e.Operator] {
			return false
		}
	}
	return named
}
