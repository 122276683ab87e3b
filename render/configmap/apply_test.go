package configmap

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// overlay is the ConfigMaps of a test.
type overlay map[string]*corev1.ConfigMap

func (o overlay) Get(kind, namespace, name string) *Object {
	if kind == "Secret" {
		return secrets[namespace+"/"+name]
	}
	if found := o[namespace+"/"+name]; found != nil {
		return &Object{ConfigMap: found}
	}
	return nil
}
func (o overlay) SkipOptional(_, _, _, _ string) {}
func (o overlay) DescribeAlternatives(kind, _, _ string) string {
	return "; there are other " + kind + "s"
}

var rendered = overlay{
	"kube-system/audit": {Data: map[string]string{"policy.yaml": "rules: []\n", "LEVEL": "cost$$ $(HOME) $"}, BinaryData: map[string][]byte{"blob": {0, 0xff}}},
	"kube-system/extra": {Data: map[string]string{"LEVEL": "more", "LAST": "x"}},
	"kube-system/large": {Data: map[string]string{"a": strings.Repeat("x", 1<<20)}},
}

// apply takes a spec, and returns the one that comes of it with the folders, one line a file.
func apply(t *testing.T, spec string) (string, string, error) {
	t.Helper()
	text := "metadata: {name: p, namespace: kube-system}\nspec:\n" + spec
	var doc map[string]any
	pod := new(corev1.Pod)
	for _, into := range []any{&doc, pod} {
		if err := yaml.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	folders, err := Apply(doc, pod, rendered)
	var all strings.Builder
	digests := ""
	for i, f := range folders {
		group := ""
		if f.Group != nil {
			group = fmt.Sprintf(" group %d", *f.Group)
		}
		for _, dir := range f.MountPoints {
			fmt.Fprintf(&all, "%d %s/\n", i, dir)
		}
		for _, file := range f.Files {
			fmt.Fprintf(&all, "%d %s %#o%s %q%s\n", i, file.Path, file.Mode, group, file.Data, secretIn(file))
		}
		digests = f.Digest()
	}
	got, encodeErr := yaml.Marshal(doc["spec"])
	if encodeErr != nil {
		t.Fatal(encodeErr)
	}
	annotations, _ := doc["metadata"].(map[string]any)["annotations"].(map[string]any)
	if len(folders) == 1 && annotations[Annotation] != digests {
		t.Errorf("the annotations are %v, the digest is %s", annotations, digests)
	}
	if digests != "" {
		got = bytes.ReplaceAll(got, []byte(digests), []byte("DIGEST"))
	}
	return string(got), all.String(), err
}

func TestWhatAPodFindsInPlaceOfConfigMaps(t *testing.T) {
	const mounted = "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /etc/v}]}]\n"
	for _, test := range []struct{ name, spec, files string }{
		{"all keys", mounted + "  volumes: [{name: v, configMap: {name: audit}}]\n",
			`0 LEVEL 0644 "cost$$ $(HOME) $"
0 blob 0644 "\x00\xff"
0 policy.yaml 0644 "rules: []\n"
`},
		{"items, with modes", mounted + "  volumes: [{name: v, configMap: {name: audit, defaultMode: 0400, items: [{key: policy.yaml, path: ./a/p}, {key: blob, path: b, mode: 0555}]}}]\n",
			`0 a/p 0400 "rules: []\n"
0 b 0555 "\x00\xff"
`},
		{"an fsGroup may read", "  securityContext: {fsGroup: 1000}\n" + mounted + "  volumes: [{name: v, configMap: {name: audit, defaultMode: 0400, items: [{key: blob, path: b}]}}]\n",
			"0 b 0440 group 1000 \"\\x00\\xff\"\n"},
		{"an optional one that is missing", mounted + "  volumes: [{name: v, configMap: {name: none, optional: true}}]\n", ""},
		{"an optional key that is missing", mounted + "  volumes: [{name: v, configMap: {name: audit, optional: true, items: [{key: none, path: a}, {key: blob, path: b}]}}]\n", "0 b 0644 \"\\x00\\xff\"\n"},
		{"several in one volume, of which the last counts", mounted + "  volumes: [{name: v, projected: {defaultMode: 0600, sources: [{configMap: {name: audit, items: [{key: LEVEL, path: LEVEL}]}}, {configMap: {name: extra}}]}}]\n",
			`0 LAST 0600 "x"
0 LEVEL 0600 "more"
`},
		{"a volume within another", "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /etc/v/}, {name: w, mountPath: /etc/v/certs/a}, {name: w, mountPath: /etc/v/certs/a/b}, {name: w, mountPath: /etc/vv}]}]\n" +
			"  volumes: [{name: v, configMap: {name: extra, items: [{key: LAST, path: l}]}}, {name: w, emptyDir: {}}]\n",
			"0 certs/a/\n0 l 0644 \"x\"\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			spec, files, err := apply(t, test.spec)
			if err != nil || files != test.files {
				t.Errorf("%v\ngot:\n%swant:\n%s", err, files, test.files)
			}
			for _, want := range []string{"hostPath:\n    path: " + Root + "/DIGEST\n    type: Directory\n", "name: v\n    readOnly: true\n"} {
				if !strings.Contains(spec, want) {
					t.Errorf("there is no\n%s in\n%s", want, spec)
				}
			}
		})
	}
}

func TestVariablesFromConfigMapsAreWrittenOut(t *testing.T) {
	spec, _, err := apply(t, `  initContainers: [{name: i, env: [{name: A, valueFrom: {configMapKeyRef: {name: none, key: k, optional: true}}}]}]
  containers:
  - name: c
    envFrom: [{configMapRef: {name: extra}}, {configMapRef: {name: none, optional: true}}, {prefix: P_, configMapRef: {name: extra}}]
    env:
    - {name: FIRST, value: $(LAST)}
    - {name: LEVEL, valueFrom: {configMapKeyRef: {name: audit, key: LEVEL}}}
    - {name: NONE, valueFrom: {configMapKeyRef: {name: audit, key: none, optional: true}}}
    - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
`)
	const want = `containers:
- env:
  - name: LAST
    value: x
  - name: LEVEL
    value: more
  - name: P_LAST
    value: x
  - name: P_LEVEL
    value: more
  - name: FIRST
    value: $(LAST)
  - name: LEVEL
    value: cost$$$$ $$(HOME) $$
  - name: NODE
    valueFrom:
      fieldRef:
        fieldPath: spec.nodeName
  name: c
initContainers:
- name: i
`
	if err != nil || spec != want {
		t.Errorf("%v\ngot:\n%s", err, spec)
	}
}

// Released Pods keep their digests: what refers to no ConfigMap stays as it is written, also what is empty.
func TestAPodWithoutConfigMapsStaysAsItIs(t *testing.T) {
	const spec = "  containers: [{name: configMap, env: [], envFrom: [], volumeMounts: [{name: v, mountPath: /a}]}]\n  volumes: [{name: v, projected: {sources: [{downwardAPI: {}}]}}]\n"
	got, files, err := apply(t, spec)
	want, _ := yaml.YAMLToJSON([]byte("spec:\n" + spec))
	now, _ := yaml.YAMLToJSON([]byte("spec:\n  " + strings.ReplaceAll(strings.TrimSuffix(got, "\n"), "\n", "\n  ")))
	if err != nil || files != "" || string(now) != string(want) {
		t.Errorf("%v, %q\n%s\n%s", err, files, now, want)
	}
}

func TestWhatCannotBeInPlaceOfConfigMaps(t *testing.T) {
	const mount = "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /v}]}]\n"
	for name, test := range map[string]struct{ spec, want string }{
		"a ConfigMap that is not there": {mount + "  volumes: [{name: v, configMap: {name: audits}}]\n", "spec.volumes[0].configMap.name: ConfigMap kube-system/audits not found in the overlay; there are other ConfigMaps"},
		"a key that is not there": {mount + "  volumes: [{name: v, configMap: {name: extra, items: [{key: level, path: l}]}}]\n",
			`spec.volumes[0].configMap.items[0].key: key "level" not found in ConfigMap kube-system/extra (keys: LAST, LEVEL)`},
		"a subPath that is not there": {"  containers: [{name: c, volumeMounts: [{name: v, mountPath: /v, subPath: a}]}]\n  volumes: [{name: v, configMap: {name: extra}}]\n",
			`spec.containers[0].volumeMounts[0].subPath: "a" not found in volume "v" (files: LAST, LEVEL): the kubelet would create an empty directory in its place`},
		"a subPathExpr": {"  initContainers: [{name: c, volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(A)}]}]\n  volumes: [{name: v, configMap: {name: extra}}]\n",
			"spec.initContainers[0].volumeMounts[0].subPathExpr: cannot be used"},
		"a volume where a file is": {"  containers: [{name: c, volumeMounts: [{name: v, mountPath: /v}, {name: w, mountPath: /v/LAST}]}]\n  volumes: [{name: v, configMap: {name: extra}}]\n",
			`spec.volumes[0]: "LAST" is a file, but another file or mount requires it to be a directory`},
		"a file in a file": {mount + "  volumes: [{name: v, configMap: {name: extra, items: [{key: LAST, path: a}, {key: LEVEL, path: a/b}]}}]\n", `spec.volumes[0]: "a" is a file`},
		"a mode by which nobody reads": {mount + "  volumes: [{name: v, configMap: {name: extra, defaultMode: 0044, items: [{key: LAST, path: a}]}}]\n",
			`spec.volumes[0]: mode 044 of "a" must allow its owner, root, to read it`},
		"a volume that only the kubelet can fill": {mount + "  volumes: [{name: v, projected: {sources: [{downwardAPI: {}}, {configMap: {name: extra}}]}}]\n",
			"spec.volumes[0].projected.sources[0]: cannot share a volume with a ConfigMap"},
		"owners": {mount + "  volumes: [{name: v, configMap: {name: extra, defaultUser: 7, items: [{key: LAST, path: a, user: 8}]}}]\n",
			"spec.volumes[0]: defaultUser is not supported"},
		"a variable's key that is not there": {"  containers: [{name: c, env: [{name: A, valueFrom: {configMapKeyRef: {name: audit, key: blob}}}]}]\n",
			`spec.containers[0].env[0].valueFrom.configMapKeyRef.key: key "blob" not found in the data of ConfigMap`},
		"one large text a thousand times": {mount + "  volumes: [{name: v, configMap: {name: large, items: [" + strings.Repeat("{key: a, path: a},", 1000) + "]}}]\n",
			"spec.volumes[0].configMap.items[7]: the Pod uses more than 8 MiB of ConfigMaps"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, err := apply(t, test.spec); err == nil || !strings.HasPrefix(err.Error(), test.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The digest of what runs somewhere must stay: another one restarts its Pods.
func TestTheDigestOfAFolderStays(t *testing.T) {
	group := int64(1000)
	f := Folder{Group: &group, MountPoints: []string{"certs"}, Files: []File{{Path: "a/b", Mode: 0o644, Data: []byte("text\n")}, {Path: "empty", Mode: 0o400}}}
	const text = `{"group":1000,"folders":["certs"],"files":[{"path":"a/b","mode":420,"data":"dGV4dAo="},{"path":"empty","mode":256}]}`
	if got := string(f.Encode()); got != text {
		t.Errorf("it is stored as %s", got)
	}
	if got := (Folder{}).Path(); got != "/etc/kubernetes/perch/volumes/44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a" {
		t.Errorf("an empty one lies at %s", got)
	}
	back, err := Decode(f.Digest(), f.Encode())
	if err != nil || string(back.Encode()) != text {
		t.Errorf("read back: %v, %+v", err, back)
	}
	if _, err := Decode(f.Digest(), []byte(text+" ")); err == nil {
		t.Error("a damaged one is taken")
	}
	if got := ReferencedDigests([]byte("path: " + f.Path() + "/a\npath: \"" + f.Path() + "\"\nother: " + Root + "/abc")); len(got) != 1 || got[0] != f.Digest() {
		t.Errorf("a manifest names %q", got)
	}
}
