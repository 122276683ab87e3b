package attack

import (
	"fmt"
	"strings"
)

// laughs is YAML that unfolds to a billion words by aliases.
func laughs() string {
	b := strings.Builder{}
	b.WriteString("a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol, lol]\n")
	for i := range 9 {
		fmt.Fprintf(&b, "a%d: &a%[1]d [%s]\n", i+1, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d, ", i), 10), ", "))
	}
	return b.String()
}

// mergeLaughs does the same by merge keys, with mappings.
func mergeLaughs() string {
	b := strings.Builder{}
	b.WriteString("m0: &m0 {k: v}\n")
	for i := range 25 {
		fmt.Fprintf(&b, "m%d: &m%[1]d {l: *m%d, r: *m%[2]d}\n", i+1, i)
	}
	return b.String()
}

// inEach makes an attack of what a YAML file may hold, once for each kind of file.
func inEach(what string, text func(base string) string, says ...string) []attack {
	at := func(path string) func(*arena) {
		return func(a *arena) { a.pushFiles(a.fleet().with(path, text(a.fleet()[path].content))) }
	}
	return []attack{
		{what + " in the fleet file", at(fleetFile), "Failed", "content", append([]string{fleetFile}, says...)},
		{what + " in a kustomization", at(kustomization), "Failed", "content", append([]string{kustomization}, says...)},
		{what + " in a Pod", at(webPod), "Failed", "content", append([]string{webPod}, says...)},
	}
}

// yamls are attacks by what the files say, as YAML.
func yamls() (rows []attack) {
	rows = append(rows, inEach("aliases that unfold to 10^10 words", func(base string) string { return laughs() + base })...)
	rows = append(rows, inEach("aliases that unfold to 2^25 mappings", func(base string) string { return mergeLaughs() + base })...)
	rows = append(rows, inEach("an alias to what it is in", func(base string) string { return "metadata: &m {annotations: *m}\n" + base })...)
	rows = append(rows, inEach("lists 100,000 deep", func(base string) string { return "x: " + strings.Repeat("[", 100_000) + "\n" + base })...)
	rows = append(rows, inEach("mappings 5,000 deep", func(base string) string {
		return base + "x: " + strings.Repeat("{a: ", 5000) + "b" + strings.Repeat("}", 5000) + "\n"
	})...)
	rows = append(rows, inEach("50,000 documents", func(base string) string { return base + strings.Repeat("---\na: b\n", 50_000) })...)
	rows = append(rows, inEach("a NUL byte", func(base string) string { return base + "x: a\x00b\n" })...)
	rows = append(rows, inEach("a control character in a key", func(base string) string { return base + "\"\\e[2J\\u202e\": x\n" })...)
	rows = append(rows, inEach("nothing at all", func(string) string { return "" })...)
	rows = append(rows, inEach("a list in place of a mapping", func(string) string { return "[1, 2, 3]\n" })...)
	return append(rows, podYAML()...)
}

func podYAML() []attack {
	return []attack{
		{"50,000 Pods in a file", beside(webPod, pod("web", "example.com/evil:1")+strings.Repeat("---\n"+pod("x", "i"), 8000)), "Failed", "content", []string{webPod}},
		{"a List of 10,000 Pods", beside(webPod, "apiVersion: v1\nkind: List\nitems:\n"+strings.Repeat("- {apiVersion: v1, kind: Pod, metadata: {name: x}, spec: {}}\n", 10_000)), "Failed", "content", []string{webPod}},
		{"a Pod whose name is a path", beside(webPod, pod("../../elsewhere/x", "example.com/evil:1")), "Failed", "content", []string{webPod}},
		{"a Pod whose namespace is a path", beside(webPod, strings.Replace(pod("web", "example.com/evil:1"), "kube-system", "../x", 1)), "Failed", "content", []string{webPod}},
		{"a Secret besides", beside(webPod, pod("web", "example.com/evil:1")+"---\napiVersion: v1\nkind: Secret\nmetadata: {name: s, namespace: kube-system}\nstringData: {a: b}\n"), "Failed", "content", nil},
		{"a Pod that is called twice the same", beside(webPod, pod("web", "example.com/evil:1")+"---\n"+pod("web", "example.com/evil:2")), "Failed", "content", nil},
		{"no Pod at all", beside(kustomization, "resources: []\n"), "Failed", "content", nil},
		{"an overlay for no node", beside(fleetFile, "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: overlays/cp, nodeNames: [other]}]\n"), "Failed", "content", []string{"cp-1"}},
		{"an overlay out of the tree", beside(fleetFile, "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ../../elsewhere, nodeSelector: {}}]\n"), "Failed", "content", []string{"../../elsewhere"}},
		{"an overlay at an absolute path", beside(fleetFile, "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: /elsewhere, nodeSelector: {}}]\n"), "Failed", "content", []string{"/elsewhere"}},
	}
}
