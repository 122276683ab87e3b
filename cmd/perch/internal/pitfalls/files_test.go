package pitfalls

import (
	"cmp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// renderPod renders a Pod beside the ConfigMap "files", which has the keys policy.yaml and broken.yaml.
func renderPod(t *testing.T, spec string) render.Manifests {
	t.Helper()
	const generator = "[{name: files, namespace: kube-system, files: [policy.yaml, broken.yaml]}]\n"
	tree := fstest.MapFS{
		"a/kustomization.yaml": {Data: []byte("resources: [pod.yaml]\nconfigMapGenerator: " + generator)},
		"a/policy.yaml":        {Data: []byte("kind: Policy\n")},
		"a/broken.yaml":        {Data: []byte("kind: *VALUE\n")},
		"a/pod.yaml":           {Data: []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: pod, namespace: kube-system}\nspec:\n" + spec)},
	}
	set, err := render.Overlays(t.Context(), tree, []string{"a"}, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestFind_MountedFiles(t *testing.T) {
	const (
		whole     = "{name: v, mountPath: /c}"
		configMap = "configMap: {name: files}"
		items     = "configMap: {name: files, items: [{key: policy.yaml, path: 'sub/a=b:c.yaml'}]}"
		missing   = ", which the ConfigMap or Secret that is mounted there does not have"
		malformed = ", which is not valid YAML"
	)
	for name, c := range map[string]struct{ program, flags, mounts, volume, want string }{
		"a key":                    {flags: "--a=/c/policy.yaml"},
		"a mistyped key":           {flags: "--a=/c/policy.yml", want: "--a names /c/policy.yml" + missing},
		"a malformed key":          {flags: "--a=/c/broken.yaml", want: "--a names /c/broken.yaml" + malformed},
		"a separate value":         {flags: "--a, /c/typo", want: "--a names /c/typo" + missing},
		"an absent optional one":   {flags: "--a=/c/a", volume: "configMap: {name: other, optional: true}", want: "--a names /c/a" + missing},
		"a scheduler":              {program: "kube-scheduler", flags: "--config=/c/typo", want: "--config names /c/typo" + missing},
		"another program":          {program: "web", flags: "--a=/c/typo, --b=/c/broken.yaml"},
		"an item":                  {flags: "'--a=/c/sub/a=b:c.yaml'", volume: items},
		"a key that is no item":    {flags: "--a=/c/policy.yaml", volume: items, want: "--a names /c/policy.yaml" + missing},
		"directories":              {flags: "--a=/c, --b=/c/sub/, --cert-dir=/c/unused", volume: items},
		"a subPath of a file":      {flags: "--a=/c/own.yaml, --b=/c/in-image", mounts: "{name: v, mountPath: /c/own.yaml, subPath: policy.yaml}"},
		"a subPath of a directory": {flags: "'--a=/c/a=b:c.yaml'", mounts: "{name: v, mountPath: /c, subPath: sub}", volume: items},
		"a malformed subPath":      {flags: "--a=/c", mounts: "{name: v, mountPath: /c, subPath: broken.yaml}", want: "--a names /c" + malformed},
		"a nested host path":       {flags: "--a=/c/pki/ca.crt", mounts: whole + ", {name: host, mountPath: /c/pki}"},
		"a similar prefix":         {flags: "--a=/c2/typo, '--b=https://c/typo'"},
		"a variable":               {flags: "'--a=/c/$(NODE).yaml'"},
		"an overridden copy":       {flags: "--a=/c/typo, --a=/c/policy.yaml"},
		"a list":                   {flags: "'--tls-sni-cert-key=/c/policy.yaml,/c/policy.yaml:example.com'"},
		"a repeatable flag": {
			flags: "--service-account-key-file=/c/typo, --service-account-key-file=/c/policy.yaml",
			want:  "--service-account-key-file names /c/typo" + missing,
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec := strings.NewReplacer(
				"PROGRAM", cmp.Or(c.program, "kube-apiserver"), "FLAGS", c.flags,
				"MOUNTS", cmp.Or(c.mounts, whole), "VOLUME", cmp.Or(c.volume, configMap),
			).Replace("  containers: [{name: c, image: i, command: [PROGRAM, FLAGS], volumeMounts: [MOUNTS],\n" +
				"    env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]}]\n" +
				"  volumes: [{name: v, VOLUME}, {name: host, hostPath: {path: /host}}]\n")
			expectNodeWarning(t, renderPod(t, spec), c.want)
		})
	}
}

func TestFind_FileSyntax(t *testing.T) {
	const byteOrderMark = "\ufeff"
	for name, c := range map[string]struct{ file, content, want string }{
		"a tab":                       {"a.yaml", "a:\n  b: VALUE\n\tc: d\n", "not valid YAML near line 3"},
		"an open quote":               {"a.yml", "a: 'VALUE\n", "not valid YAML near line"},
		"a trailing comma":            {"a.json", "{\n\"a\": \"VALUE\",\n}", "not valid JSON near line 3"},
		"truncated JSON":              {"a.json", "{", "not valid JSON near line 1"},
		"truncated JSON named YAML":   {"a.yaml", `{"a": "VALUE"`, "not valid YAML"},
		"another extension":           {"tokens.csv", "a: 'VALUE\n", ""},
		"an empty file":               {"a.yaml", "", ""},
		"a byte order mark with CRLF": {"a.yaml", byteOrderMark + "a: b\r\nc: d\r\n", ""},
		"JSON with a byte order mark": {"a.json", byteOrderMark + "{\r\n\t\"a\": 1\r\n}\r\n", ""},
		"several documents":           {"a.yaml", "---\na: b\n---\nc: d\n", ""},
		"YAML named JSON":             {"a.json", "a: b\n", ""},
		"an escape that YAML lacks":   {"a.yaml", `{"a": "\ud83d\ude00"}`, ""},
		"a kubeconfig in flow style":  {"a.yaml", "{kind: Config}", ""},
		"anchors and a repeated key":  {"a.yaml", "a: &x {b: c}\nd: {<<: *x}\nd: e\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if c.want != "" {
				c.want = "--a names /config/" + c.file + ", which is " + c.want
			}
			expectWarning(t, newServer(t, "--a=/config/"+c.file, configmap.File{Path: c.file, Secret: true, Data: []byte(c.content)}), c.want)
		})
	}
	t.Run("an encrypted file", func(t *testing.T) {
		file := configmap.File{Path: "a.yaml", Encrypted: &configmap.EncryptedFile{Text: []byte("a: 'VALUE")}}
		expectWarning(t, newServer(t, "--a=/config/a.yaml", file), "")
	})
}
