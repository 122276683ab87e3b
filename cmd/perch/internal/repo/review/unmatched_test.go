package review

import (
	"strings"
	"testing"
	"testing/fstest"
)

// A warning of a patch that does what it is for would have somebody remove it.
func TestOnlyPatchesWithoutEffectAreWarnedOf(t *testing.T) {
	const target = "- target: {kind: Pod, name: scheduler}\n  "
	for patch, warns := range map[string]bool{
		"- target: {kind: Pod, name: schedular}\n  patch: '{apiVersion: v1, kind: Pod, metadata: {name: x, labels: {a: b}}}'\n": true,
		target + "patch: '{apiVersion: v1, kind: Pod, metadata: {name: x, labels: {a: b}}}'\n":                                  false,
		target + "patch: '{apiVersion: v1, kind: Pod, metadata: {name: x}, $patch: delete}'\n":                                  false,
		target + "path: delete.yaml\n": false,
		target + "patch: |-\n    - {op: replace, path: /metadata/name, value: other}\n":                                false,
		target + "options: {allowNameChange: true}\n  patch: '{apiVersion: v1, kind: Pod, metadata: {name: other}}'\n": false,
	} {
		tree := fstest.MapFS{}
		for name, text := range map[string]string{
			"perch.yaml":           "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n",
			"a/kustomization.yaml": "resources: [etcd.yaml, scheduler.yaml]\npatches:\n" + patch,
			"a/delete.yaml":        "apiVersion: v1\nkind: Pod\nmetadata: {name: x}\n$patch: delete\n",
			"a/etcd.yaml":          etcdPod,
			"a/scheduler.yaml":     strings.ReplaceAll(etcdPod, "etcd", "scheduler"),
		} {
			tree[name] = &fstest.MapFile{Data: []byte(text)}
		}
		v := reviewFiles(t, Options{}, nil, tree)
		if !v.IsValid() || len(v.Warnings) > 0 != warns {
			t.Errorf("%s: %+v", patch, v)
		}
	}
}
