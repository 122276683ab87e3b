package render

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
)

const auditPod = `-- o/p.yaml --
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: kube-system}
spec:
  containers: [{name: p, image: i, volumeMounts: [{name: audit, mountPath: /a}], env: [{name: LEVEL, valueFrom: {configMapKeyRef: {name: audit, key: LEVEL}}}]}]
  volumes: [{name: audit, configMap: {name: audit, items: [{key: policy.yaml, path: policy.yaml}]}}]
`

func auditOverlay(policy string) string {
	return "-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml]\nconfigMapGenerator: [{name: audit, files: [policy.yaml], literals: [LEVEL=a$b]}]\n" + auditPod +
		"-- o/policy.yaml --\n" + policy
}

func TestAPodGetsItsConfigMaps(t *testing.T) {
	ms, err := overlays(t, treeOf(auditOverlay("rules: []\n")))
	if len(ms) != 0 || err != nil {
		t.Fatal(ms, err)
	}
	ms, err = overlays(t, treeOf(auditOverlay("rules: []\n")), "o")
	if err != nil {
		t.Fatal(err)
	}
	if len(ms) != 1 || len(ms[0].Volumes) != 1 {
		t.Fatalf("got %+v", ms)
	}
	m, folder := ms[0], ms[0].Volumes[0]
	if len(folder.Files) != 1 || string(folder.Files[0].Data) != "rules: []\n" {
		t.Errorf("the volume holds %+v", folder)
	}
	source := m.Pod.Spec.Volumes[0].HostPath
	if source == nil || source.Path != folder.Path() || m.Pod.Spec.Containers[0].Env[0].Value != "a$$b" || m.Pod.Annotations[configmap.Annotation] != folder.Digest() {
		t.Errorf("the Pod is\n%s", m.Data)
	}
	if back, err := Parse(m.File, m.Bytes(3)); err != nil || back.Digest != m.Digest || !slices.Equal(configmap.ReferencedDigests(m.Bytes(3)), []string{folder.Digest()}) {
		t.Errorf("read back: %v, %s", err, m.Bytes(3))
	}
	next, err := overlays(t, treeOf(auditOverlay("rules: [{level: None}]\n")), "o")
	if err != nil || next[0].Digest == m.Digest {
		t.Errorf("with another policy the Pod is the same: %v", err)
	}
}

// What a program reads is the file of the repository, byte by byte, or an error says that it cannot be.
func TestAFileOfAConfigMapIsWhatIsWritten(t *testing.T) {
	for name, text := range map[string]string{
		"no line end":          "a: b",
		"several line ends":    "a: b\n\n\n",
		"the line ends of DOS": "a\r\nb\r\n",
		"blanks":               "  a  \n b \n   \n",
		"long lines":           strings.Repeat("word ", 100) + "\n" + strings.Repeat("word ", 100),
		"a tab":                "a\tb\n\tc\n",
		"looks like a number":  "0123",
		"looks like a date":    "2026-01-02",
		"null":                 "null",
		"nothing":              "",
		"documents":            "---\na: 1\n---\nb: 2\n...\n",
		"quotes":               `"a" 'b' \n`,
		"a mark in front":      "\ufeffa: b\n",
		"separators":           "a\u2028b\u0085c\u00a0d",
		"other planes":         "\U0001f600",
		"bytes":                "\x00\x01\xff",
		"control characters":   "\x1b[0m\x7f",
		"a folded line":        "a\n\n b\nc\n",
	} {
		tree := treeOf(auditOverlay(""))
		tree["o/policy.yaml"].Data = []byte(text)
		for _, where := range []string{"here", "in a process of its own"} {
			t.Run(name+", "+where, func(t *testing.T) {
				if where != "here" {
					inItsOwnProcess(t)
				}
				ms, err := overlays(t, tree, "o")
				if err != nil {
					t.Fatal(err)
				}
				if got := ms[0].Volumes[0].Files[0].Data; !bytes.Equal(got, []byte(text)) {
					t.Errorf("%q becomes %q", text, got)
				}
			})
		}
	}
}

func TestConfigMapsThatCannotBeUsed(t *testing.T) {
	for name, test := range map[string]struct{ tree, want string }{
		"another namespace": {strings.Replace(auditOverlay(""), "namespace: kube-system\nresources", "resources", 1),
			`render overlay "o": o/p.yaml line 5: Pod kube-system/p: spec.containers[0].env[0].valueFrom.configMapKeyRef.name: ConfigMap kube-system/audit not found in the overlay; found default/audit-`},
		"none at all": {"-- o/kustomization.yaml --\nresources: [p.yaml]\n" + auditPod,
			`o/p.yaml line 6: Pod kube-system/p: spec.volumes[0].configMap.name: ConfigMap kube-system/audit not found in the overlay; the overlay has no ConfigMaps: use a configMapGenerator to create one from files`},
		"a misspelt field": {"-- o/kustomization.yaml --\nresources: [p.yaml, c.yaml]\n" + auditPod + "-- o/c.yaml --\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: audit, namespace: kube-system}\ndata: {policy.yaml: a, LEVEL: b}\ndate: {}\n",
			`o/c.yaml line 5: date: ConfigMap kube-system/audit: unknown field`},
		"a volume that the kubelet would refuse": {strings.Replace(auditOverlay(""), "path: policy.yaml}", "path: ../policy.yaml}", 1),
			`o/p.yaml line 6: Pod kube-system/p: spec.volumes[0].configMap.items[0].path: Invalid value: "../policy.yaml"`},
		"no Pod": {"-- o/kustomization.yaml --\nconfigMapGenerator: [{name: audit, literals: [a=b]}]\n",
			`render overlay "o": renders no Pods, only ConfigMaps`},
	} {
		t.Run(name, func(t *testing.T) {
			ms, err := overlays(t, treeOf(test.tree), "o")
			if err == nil || !strings.Contains(err.Error(), test.want) || len(ms) > 0 {
				t.Errorf("got %v\nwant %s", err, test.want)
			}
		})
	}
}

// BenchmarkConfigMaps is what hundreds of ConfigMaps cost of which a Pod uses one, beside what kustomize takes to make them: those that stay
// local it makes and drops.
func BenchmarkConfigMaps(b *testing.B) {
	for name, options := range map[string]string{"rendered": "", "local": ", options: {annotations: {config.kubernetes.io/local-config: 'true'}}"} {
		b.Run(name, func(b *testing.B) {
			text := auditOverlay("rules: []\n")
			for i := range 200 {
				text = strings.Replace(text, "configMapGenerator: [", fmt.Sprintf("configMapGenerator: [{name: c%d, files: [policy.yaml]%s}, ", i, options), 1)
			}
			tree := treeOf(text)
			for b.Loop() {
				if _, err := Overlays(b.Context(), tree, []string{"o"}, "cp-1"); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
