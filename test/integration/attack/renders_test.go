package attack

import (
	"fmt"
	"strings"
)

// doubling is a fleet whose overlay includes a base twice, which includes another twice, and so on.
func doubling(levels int, bottom string) func(*arena) {
	return func(a *arena) {
		f := a.fleet().with(kustomization, "resources: [../../base, web.yaml, ../../d0/a, ../../d0/b]\n")
		for i := range levels {
			next := fmt.Sprintf("../../d%d/a, ../../d%[1]d/b", i+1)
			if i == levels-1 {
				next = "../../bottom"
			}
			for _, side := range []string{"a", "b"} {
				f = f.with(fmt.Sprintf("d%d/%s/kustomization.yaml", i, side), fmt.Sprintf("namePrefix: %s\nresources: [%s]\n", side, next))
			}
		}
		a.pushFiles(f.with("bottom/kustomization.yaml", "resources: [x.yaml]\n", "bottom/x.yaml", bottom))
	}
}

func large(name string, bytes int) string {
	return strings.Replace(pod(name, "example.com/x:1"), "metadata: {", "metadata: {annotations: {fill: "+strings.Repeat("x", bytes)+"}, ", 1)
}

// renders are attacks by what rendering costs.
func renders() []attack {
	return []attack{
		{"a base that is included a million times", doubling(20, pod("x", "example.com/x:1")), "Failed", "content", nil},
		{"a Pod of 200 kB that is included 128 times", doubling(7, large("x", 200_000)), "Failed", "content", []string{"bytes"}},
		{"600 Pods", beside(webPod, manyPods(600)), "Failed", "content", nil},
		{"a base that includes itself", beside("base/kustomization.yaml", "resources: [keeper.yaml, ../base]\n"), "Failed", "content", []string{"base"}},
		{"two bases that include each other", beside("base/kustomization.yaml", "resources: [keeper.yaml, ../overlays/cp]\n"), "Failed", "content", nil},
		{"bases in each other, 200 of them", chain(200), "Failed", "content", nil},
		{"a component that includes itself", func(a *arena) {
			a.pushFiles(a.fleet().with(kustomization, "resources: [../../base, web.yaml]\ncomponents: [../../c]\n",
				"c/kustomization.yaml", "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\ncomponents: [../c]\n"))
		}, "Failed", "content", nil},
		{"a JSON patch that copies what it has copied, 40 times over", kustomized("patches:\n- target: {kind: Pod, name: web}\n  patch: |-\n" + copies(40)), "Failed", "content", []string{"512 MiB of memory|rendering timed out"}},
		{"replicas of a Pod", kustomized("replicas: [{name: web, count: 1000000}]\n"), "Failed", "content", nil},
		{"a regular expression that takes exponential time elsewhere", kustomized("patches:\n- target: {name: '(((a+)+)+)+$'}\n  patch: '{\"spec\": {\"x\": 1}}'\n"), "Failed", "content", nil},
		{"a name prefix of 1 MB", kustomized("namePrefix: " + strings.Repeat("x", 1_000_000) + "\n"), "Failed", "content", nil},
	}
}

// slowRenders keep a processor busy until a limit ends them.
func slowRenders() []attack {
	return []attack{
		{"replacements that copy what they have copied, 40 times over", kustomized("replacements:\n" + replacing(40)), "Failed", "content", []string{"512 MiB of memory|rendering timed out"}},
		{"20 components that patch 400 Pods a hundred times each", slow(20), "Failed", "content", []string{"rendering timed out"}},
	}
}

// kustomized adds to the kustomization of the overlay.
func kustomized(more string) func(*arena) {
	return func(a *arena) { a.pushFiles(a.fleet().with(kustomization, a.fleet()[kustomization].content+more)) }
}

func manyPods(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString("---\n" + pod(fmt.Sprint("x", i), "example.com/x:1"))
	}
	return b.String()
}

// chain is bases of which each includes the next.
func chain(n int) func(*arena) {
	return func(a *arena) {
		f := a.fleet().with(kustomization, "resources: [../../base, web.yaml, ../../l0]\n")
		for i := range n {
			f = f.with(fmt.Sprintf("l%d/kustomization.yaml", i), fmt.Sprintf("resources: [../l%d]\n", i+1))
		}
		a.pushFiles(f.with(fmt.Sprintf("l%d/kustomization.yaml", n), "resources: [x.yaml]\n", fmt.Sprintf("l%d/x.yaml", n), pod("x", "example.com/x:1")))
	}
}

// copies is a JSON patch that doubles the annotations with each operation.
func copies(n int) string {
	var b strings.Builder
	b.WriteString("    - {op: add, path: /metadata/annotations, value: {fill: \"" + strings.Repeat("x", 1000) + "\"}}\n")
	for i := range n {
		fmt.Fprintf(&b, "    - {op: copy, from: /metadata/annotations, path: /metadata/annotations/c%d}\n", i)
	}
	return b.String()
}

// slow patches each of 400 Pods in each of so many components.
func slow(components int) func(*arena) {
	return func(a *arena) {
		f := a.fleet().with(webPod, manyPods(400))
		var names []string
		for i := range components {
			names = append(names, fmt.Sprintf("../../c%d", i))
			patches := strings.Repeat("- {target: {kind: Pod, name: 'x.*'}, patch: '[{\"op\": \"add\", \"path\": \"/metadata/labels\", \"value\": {\"a\": \"b\"}}]'}\n", 100)
			f = f.with(fmt.Sprintf("c%d/kustomization.yaml", i), "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\npatches:\n"+patches)
		}
		a.pushFiles(f.with(kustomization, "resources: [../../base, web.yaml]\ncomponents: ["+strings.Join(names, ", ")+"]\n"))
	}
}

// replacing are replacements of which each doubles the annotations.
func replacing(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "- {source: {kind: Pod, name: web, fieldPath: metadata}, targets: [{select: {kind: Pod, name: web}, fieldPaths: [metadata.c%d], options: {create: true}}]}\n", i)
	}
	return b.String()
}
