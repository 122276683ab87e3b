package render

import (
	"regexp"
	"strings"
	"testing"
)

// configOverlay is an overlay whose Pod mounts the ConfigMap c. Its kustomization continues in line 3.
func configOverlay(resources, kustomization string, files ...string) string {
	return "-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml" + resources + "]\n" + kustomization +
		"\n-- o/p.yaml --\n" + pod("p", "  volumes: [{name: c, configMap: {name: c}}]\n") + strings.Join(files, "")
}

// checkConfigError checks that an overlay is refused with a message that shows neither Go values nor the secret hunter2.
func checkConfigError(t *testing.T, overlay, want string) {
	t.Helper()
	_, err := overlays(t, treeOf(overlay), "o")
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v\nwant %s", err, want)
	}
	if shown := regexp.MustCompile(`0x[0-9a-f]{6}|resid\.|Go struct|map\[|panic|hunter2|aHVudGVyMg`).FindString(err.Error()); shown != "" {
		t.Errorf("the message shows %q: %v", shown, err)
	}
}

func TestGenerator_MistakesAreLocated(t *testing.T) {
	configMaps := func(entries string, files ...string) string {
		return configOverlay("", "configMapGenerator:\n"+entries, files...)
	}
	secrets := func(entries string, files ...string) string {
		return configOverlay("", "secretGenerator:\n"+entries+"\nconfigMapGenerator: [{name: c}]", files...)
	}
	const env = "-- o/a.env --\n"
	for name, test := range map[string]struct{ overlay, want string }{
		"no name":                     {configMaps("- literals: [a=b]"), "o/kustomization.yaml line 4: configMapGenerator[0].name: is missing"},
		"a comma in the name":         {configMaps("- name: a,b"), "o/kustomization.yaml line 4: configMapGenerator[0]: the name and namespace"},
		"a literal without a key":     {secrets("- {name: s, literals: [hunter2]}"), "line 4: secretGenerator[0].literals[0]: must have the form KEY=VALUE"},
		"a file without a key":        {configMaps("- {name: c, files: [=a.env]}", env), `line 4: configMapGenerator[0].files[0]: has no key before "="`},
		"a repeated variable":         {configMaps("- {name: c, envs: [a.env]}", env+"A=1\n# b\nA=2\n"), `o/a.env line 3: ConfigMap "c" already has the key "A" from o/a.env line 1`},
		"a key from two sources":      {configMaps("- {name: c, env: a.env, files: [A=a.env]}", env+"\ufeffA=1\r\n"), `files[0]: ConfigMap "c" already has the key "A" from o/a.env line 1`},
		"a repeated line of a Secret": {secrets("- {name: s, envs: [a.env]}", env+"hunter2\nhunter2\n"), "o/a.env line 2: Secret \"s\" already has the key on this line"},
		"an invalid key":              {configMaps("- {name: c, envs: [a.env]}", env+"A=1\nexport B=2\n"), "o/a.env line 2: data[export B]"},
		"an invalid key of a Secret":  {secrets("- {name: s, envs: [a.env]}", env+"A=\nhunter2+/==\n"), "o/a.env line 2: Secret kube-system/s-"},
		"the merge key of YAML":       {configMaps("- {name: c, literals: ['<<=a']}"), "line 4: configMapGenerator[0].literals[0]: a key must consist of"},
		"Latin-1":                     {secrets("- {name: s, envs: [a.env]}", env+"A=1\nB=hunter2\xe4\n"), "o/a.env line 2: is not valid UTF-8"},
		"UTF-16":                      {configMaps("- {name: c, envs: [a.env]}", env+"\xff\xfeA\x00"), "o/a.env line 1: is not valid UTF-8, which kustomize requires"},
		"nothing to merge into":       {configMaps("- {name: d}\n- {name: c, behavior: merge}"), `line 5: configMapGenerator[1]: behavior: merge requires an existing ConfigMap "c"`},
		"a repeated name":             {configMaps("- {name: c}\n- {name: c, behavior: Merge}"), `line 5: configMapGenerator[1]: ConfigMap "c" is already defined: c (o/kustomization.yaml line 4)`},
		"one namespace for two": {secrets("- {name: s, namespace: a, literals: [a=hunter2]}\n- {name: s, namespace: b}"),
			`line 5: secretGenerator[1]: Secret "s" is defined or included more than once in the namespace`},
		"nothing to replace in a base": {configOverlay(", ../b", "configMapGenerator: [{name: c, behavior: merge}]", "-- b/kustomization.yaml --\nconfigMapGenerator: [{name: c, behavior: replace}]\n"),
			"b/kustomization.yaml line 1: configMapGenerator[0]: behavior: replace requires"},
		"nothing to merge into in a component": {configOverlay("", "components: [../b]", "-- b/kustomization.yaml --\nkind: Component\nconfigMapGenerator: [{name: c, behavior: merge}]\n"),
			"b/kustomization.yaml line 2: configMapGenerator[0]: behavior: merge requires"},
		"two objects to merge into": {configOverlay(", ../a, ../b", "configMapGenerator: [{name: c, behavior: merge}]",
			"-- a/kustomization.yaml --\n{namePrefix: a, configMapGenerator: [{name: c}]}\n-- b/kustomization.yaml --\n{namePrefix: b, configMapGenerator: [{name: c}]}\n"),
			`o/kustomization.yaml line 3: configMapGenerator[0]: more than one ConfigMap has or had the name "c"`},
	} {
		t.Run(name, func(t *testing.T) { checkConfigError(t, test.overlay, test.want) })
	}
}

func TestConfigMap_MistakesAreLocated(t *testing.T) {
	const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c\n"
	const secret = configMap + "---\napiVersion: v1\nkind: Secret\nmetadata: {name: c}\n"
	for name, test := range map[string]struct{ manifest, kustomization, want string }{
		"a number":              {configMap + "data:\n  a: b\n  port: 80\n", "", "line 7: data.port: ConfigMap kube-system/c: must be a string, got a number"},
		"a list":                {configMap + "data: [a]\n", "", "line 5: data: ConfigMap kube-system/c: must be a mapping, got a list"},
		"invalid base64":        {secret + "data:\n  a: hunter2!\n", "", "line 10: data.a: Secret kube-system/c: is not valid base64"},
		"a number for base64":   {secret + "data:\n  a: 1234\n", "", "line 10: data.a: Secret kube-system/c: must be a base64-encoded string"},
		"no name":               {"apiVersion: v1\nkind: ConfigMap\n", "", "line 1: metadata.name: is missing"},
		"a list of annotations": {configMap + "  annotations: [a]\n", "", "line 5: metadata.annotations: must be a mapping"},
		"a list of labels":      {configMap + "  labels: [a]\n", "labels: [{pairs: {a: b}}]", "line 5: metadata.labels: must be a mapping"},
		"a list to merge into":  {secret + "stringData: [hunter2]\n", "secretGenerator: [{name: c, behavior: merge}]", "line 9: stringData: must be a mapping"},
		"the wrong letter case": {strings.Replace(configMap, "Map", "map", 1), "", `line 2: Configmap "c" (v1): a ConfigMap must have apiVersion: v1 and kind: ConfigMap`},
		"a repeated definition": {configMap + "---\n" + configMap, "", `line 9: metadata.name: ConfigMap "c" is defined or included more than once`},
	} {
		t.Run(name, func(t *testing.T) {
			checkConfigError(t, configOverlay(", c.yaml", test.kustomization, "-- o/c.yaml --\n"+test.manifest), "o/c.yaml "+test.want)
		})
	}
}

func TestManifests_Warnings(t *testing.T) {
	optional := func(generatorName string) string {
		return "-- o/kustomization.yaml --\nresources: [p.yaml]\nconfigMapGenerator: [{name: " + generatorName + "}]\n-- o/p.yaml --\n" +
			pod("p", "  volumes: [{name: c, configMap: {name: c, optional: true}}]\n")
	}
	for name, test := range map[string]struct{ overlay, want string }{
		"an optional ConfigMap in another namespace": {optional("c"), "o/p.yaml line 10: spec.volumes[0].configMap.name: Pod kube-system/p: runs without the optional ConfigMap kube-system/c, because default/c-"},
		"an unrelated ConfigMap":                     {optional("c-other"), ""},
		"a line that kustomize drops": {configOverlay("", "configMapGenerator: [{name: c, envs: [a.env]}]", "-- o/a.env --\nA=1\nB="+strings.Repeat("x", 1<<16)+"\n"),
			"o/a.env line 2: is longer than 64 KiB"},
	} {
		t.Run(name, func(t *testing.T) {
			got := Problems(mustRender(t, treeOf(test.overlay)).Warnings()).Error()
			if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
				t.Errorf("got %s\nwant %s", got, test.want)
			}
		})
	}
}
