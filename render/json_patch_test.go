package render

import (
	"strings"
	"testing"
)

func TestAnOperationThatFailsIsNamed(t *testing.T) {
	for name, test := range map[string]struct{ patch, want string }{
		"a test":            {"- {op: add, path: /spec/hostPID, value: true}\n- op: test\n  path: /spec/containers/0/image\n  value: j\n", "o/j.yaml line 3: kustomize: testing value /spec/containers/0/image failed"},
		"no such path":      {"- op: replace\n  path: /spec/contaners/0/image\n  value: j\n", "o/j.yaml line 2: kustomize: replace operation"},
		"nothing to remove": {"- op: remove\n  path: /spec/volumes\n", "o/j.yaml line 2: kustomize: error in remove"},
	} {
		_, err := overlays(t, treeOf(one("patches: [{path: j.yaml, target: {kind: Pod}}]", "-- o/j.yaml --\n"+test.patch)), "o")
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error %v, want %s", name, err, test.want)
		}
	}
	two := "- {op: test, path: /spec/hostPID, value: true}\n"
	_, err := overlays(t, treeOf(one("patches: [{path: a.yaml, target: {kind: Pod}}, {path: b.yaml, target: {kind: Pod}}]", "-- o/a.yaml --\n"+two+"-- o/b.yaml --\n"+two)), "o")
	if err == nil || !strings.Contains(err.Error(), `render overlay "o": kustomize: testing value /spec/hostPID`) {
		t.Errorf("error %v, want one without a place, since two patches have that test", err)
	}
}
