package render

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/perch-gitops/perch/nodeselect"
)

func renderWithVariables(t *testing.T, tree string, vars nodeselect.Vars) (Manifests, error) {
	t.Helper()
	return OverlaysWithVariables(t.Context(), treeOf(tree), []string{"o"}, "cp-1", vars)
}

func mustRenderWithVariables(t *testing.T, tree string, vars nodeselect.Vars) Manifests {
	t.Helper()
	ms, err := renderWithVariables(t, tree, vars)
	if err != nil {
		t.Fatal(err)
	}
	return ms
}

// overlayWithPod returns a tree whose overlay renders one Pod. The additional lines start on line 10 of o/p.yaml.
func overlayWithPod(lines string) string {
	return "-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + pod("p", lines)
}

// overlayWithArgs returns a tree whose overlay renders one Pod with the given arguments.
func overlayWithArgs(args ...string) string {
	text, err := toYAML(args)
	if err != nil {
		panic(err)
	}
	return overlayWithPod("    args:\n    " + strings.ReplaceAll(strings.TrimSuffix(string(text), "\n"), "\n", "\n    ") + "\n")
}

func TestOverlaysWithVariables_SubstitutesStrings(t *testing.T) {
	vars := nodeselect.Vars{"name": "cp-1", "ip": "10.0.0.1", "empty": "", "nested": "${node.ip} $${node.ip}", "open": "${node.", "yaml": "a\"]\n- b: {c}"}
	for name, test := range map[string]struct{ args, want []string }{
		"several references":              {[]string{"--peer=${node.name}=https://${node.ip}:2380"}, []string{"--peer=cp-1=https://10.0.0.1:2380"}},
		"shell syntax is untouched":       {[]string{"${HOME} $HOME $$ $(POD) ${node} ${nodes.ip} ${"}, []string{"${HOME} $HOME $$ $(POD) ${node} ${nodes.ip} ${"}},
		"escapes":                         {[]string{"$${node.nope}", "$${HOME}", "$$${node.ip}"}, []string{"${node.nope}", "${HOME}", "$${node.ip}"}},
		"values are not substituted":      {[]string{"${node.nested}", "${node.open}ip}"}, []string{"${node.ip} $${node.ip}", "${node.ip}"}},
		"a value stays one string":        {[]string{"${node.yaml}"}, []string{"a\"]\n- b: {c}"}},
		"one empty variable is dropped":   {[]string{"a", "${node.empty}", "b"}, []string{"a", "b"}},
		"other empty items stay in place": {[]string{"", "${node.empty}${node.empty}", "a=${node.empty}", "empty"}, []string{"", "", "a=", "empty"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := mustRenderWithVariables(t, overlayWithArgs(test.args...), vars)
			if args := got[0].Pod.Spec.Containers[0].Args; !slices.Equal(args, test.want) {
				t.Errorf("got %q, want %q", args, test.want)
			}
			if literal := mustRenderWithVariables(t, overlayWithArgs(test.want...), nil); got.Digest() != literal.Digest() {
				t.Errorf("the digest differs from that of the literal manifest:\n%s\n%s", got[0].Data, literal[0].Data)
			}
		})
	}
}

func TestOverlays_WarnsAboutReferences(t *testing.T) {
	args := []string{"$${HOME}", "--ip=${node.ip}", "${node."}
	ms := mustRenderWithVariables(t, overlayWithArgs(args...), nil)
	if got := ms[0].Pod.Spec.Containers[0].Args; !slices.Equal(got, args) {
		t.Errorf("got %q, want %q", got, args)
	}
	const want = "o/p.yaml line 12: spec.containers[0].args[1]: ${node.ip} is not substituted, because the fleet file (perch.yaml) has no nodes field"
	if got := ms.Warnings(); len(got) != 1 || !strings.Contains(got[0].String(), want) {
		t.Errorf("got warnings %v, want %q", got, want)
	}
}

const overlayWithVolumes = `-- perch.yaml --
{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [], allowPlainSecrets: true}
-- o/kustomization.yaml --
namespace: kube-system
resources: [p.yaml, objects.yaml]
configMapGenerator:
- name: generated
  files: [app.conf=files/source.conf]
  literals: ["PEER=https://${node.ip}"]
  options: {labels: {node: "${node.name}"}}
-- o/files/source.conf --
# The address comes from the node.
bind ${node.ip}
home ${HOME} $${node.ip}
-- o/objects.yaml --
apiVersion: v1
kind: ConfigMap
metadata: {name: binary}
binaryData: {b: JHtub2RlLmlwfQ==}
---
apiVersion: v1
kind: Secret
metadata: {name: secret-cp-1}
stringData: {s: "${node.ip} $${ ${node.nope}"}
-- o/p.yaml --
apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  containers:
  - name: c
    image: i
    env: [{name: PEER, valueFrom: {configMapKeyRef: {name: generated, key: PEER}}}]
    volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}, {name: c, mountPath: /c}]
  volumes:
  - {name: a, configMap: {name: generated}}
  - {name: b, configMap: {name: binary}}
  - {name: c, secret: {secretName: "secret-${node.name}"}}
`

func TestOverlaysWithVariables_SubstitutesOnlyConfigMapText(t *testing.T) {
	m := mustRenderWithVariables(t, overlayWithVolumes, nodeselect.Vars{"name": "cp-1", "ip": "${node.name}"})[0]
	got := map[string]string{"env": m.Pod.Spec.Containers[0].Env[0].Value}
	for i, dir := range m.Volumes {
		for _, file := range dir.Files {
			got[file.Path] = string(file.Data)
		}
		if path := m.Pod.Spec.Volumes[i].HostPath.Path; path != dir.Path() {
			t.Errorf("the Pod mounts %s, but the substituted content belongs in %s", path, dir.Path())
		}
	}
	want := map[string]string{
		"app.conf": "# The address comes from the node.\nbind ${node.name}\nhome ${HOME} ${node.ip}\n",
		"PEER":     "https://${node.name}",
		"env":      "https://$${node.name}", // The kubelet turns $$ into $.
		"b":        "${node.ip}",
		"s":        "${node.ip} $${ ${node.nope}",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOverlaysWithVariables_LocatesProblems(t *testing.T) {
	const base = "-- base/kustomization.yaml --\nresources: [p.yaml]\n-- base/p.yaml --\n"
	const insertArgs = "-- o/kustomization.yaml --\nresources: [../base]\npatches:\n- target: {kind: Pod}\n  patch: |\n" +
		"    - {op: add, path: /spec/containers/0/args/0, value: a}\n    - op: add\n      path: /spec/containers/0/args/0\n      value: %s\n"
	vars := nodeselect.Vars{"name": "cp-1", "port": "2379", "empty": "", "bad": "not valid"}
	for name, test := range map[string]struct {
		tree string
		vars nodeselect.Vars
		want []string
	}{
		"an undefined variable after a comment that mentions it": {
			overlayWithPod("    args:\n    # - --ip=${node.ip}\n    - ${node.empty}\n    - --ip=${node.ip}\n"), vars,
			[]string{"o/p.yaml line 13: Pod kube-system/p: spec.containers[0].args[1]: ${node.ip} is undefined (defined: bad, empty, name, port): add ip to"},
		},
		"a list item that a patch has shifted": {
			base + pod("p", "    args:\n    - --ip=${node.ip}\n    - b\n    - c\n") + fmt.Sprintf(insertArgs, "z"), vars,
			[]string{"base/p.yaml line 11: "},
		},
		"an inline patch": {base + pod("p", "    args: [b]\n") + fmt.Sprintf(insertArgs, "${node.ip}"), vars, []string{"o/kustomization.yaml line 8: "}},
		"a patch file": {
			one("patches: [{path: patch.yaml}]", "-- o/patch.yaml --\n"+pod("p", "  hostname: ${node.host}\n")), vars,
			[]string{"o/patch.yaml line 10: Pod kube-system/p: spec.hostname: ${node.host} is undefined"},
		},
		"an image in a kustomization": {one("images:\n- name: i\n  newName: ${node.registry}/i"), vars, []string{"o/kustomization.yaml line 4: "}},
		"each line of a script": {
			overlayWithPod("    args:\n    - |\n      set -e\n      echo ${node.a}\n      echo ${node.b}\n"), vars,
			[]string{"o/p.yaml line 13: ", "o/p.yaml line 14: "},
		},
		"a literal and a file of a generator": {
			overlayWithVolumes, vars,
			[]string{"o/files/source.conf line 2: data[app.conf]: ${node.ip} is undefined", "o/kustomization.yaml line 6: data.PEER: ${node.ip} is undefined"},
		},
		"malformed references": {
			overlayWithPod("    args:\n    - ${node.port:-1}\n    - ${node.}\n"), vars,
			[]string{`line 11: Pod kube-system/p: spec.containers[0].args[0]: invalid reference at "${node.port"`, `line 12: `},
		},
		"a value that is invalid after substitution": {
			overlayWithPod("  dnsConfig:\n    nameservers:\n    - ${node.empty}\n    - ${node.bad}\n"), vars,
			[]string{`o/p.yaml line 13: Pod kube-system/p: spec.dnsConfig.nameservers[0]: Invalid value: "not valid"`},
		},
		"an annotation that perch interprets": {
			one("commonAnnotations:\n  perch/wave: ${node.bad}"), vars,
			[]string{`o/kustomization.yaml line 3: Pod kube-system/p: metadata.annotations[perch/wave]: "not valid" must be an integer from 0 to 1000; the value comes from "${node.bad}"`},
		},
		"an integer field": {
			overlayWithPod("    ports:\n    - containerPort: ${node.port}\n"), vars,
			[]string{"line 11: Pod kube-system/p: spec.containers[0].ports[0].containerPort: must be an integer, got a string; ${node.port} is always a string"},
		},
		"an invalid value without substitution": {overlayWithPod("  hostname: ${node.name}\n"), nil, []string{"; ${node.name} is not substituted"}},
		"too much output": {
			overlayWithArgs(strings.Repeat("${node.big}", 600)), nodeselect.Vars{"big": strings.Repeat("x", 16<<10)},
			[]string{"node variables expand to more than 8388608 bytes"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := renderWithVariables(t, test.tree, test.vars)
			problems, _ := errors.AsType[Problems](err)
			if len(problems) != len(test.want) {
				t.Fatalf("got %v, want %q", err, test.want)
			}
			for i, want := range test.want {
				if got := problems[i].String(); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		})
	}
}

const overlayWithSharedPods = `-- o/kustomization.yaml --
namespace: kube-system
resources: [pods.yaml]
configMapGenerator: [{name: zone, literals: ["ZONE=${node.zone}"]}]
-- o/pods.yaml --
{apiVersion: v1, kind: Pod, metadata: {name: plain}, spec: {containers: [{name: c, image: i, args: ["$${a}"]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: direct}, spec: {containers: [{name: c, image: i, args: ["${node.ip}"]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: first}, spec: {containers: [{name: c, image: i, envFrom: [{configMapRef: {name: zone}}]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: second}, spec: {containers: [{name: c, image: i, envFrom: [{configMapRef: {name: zone}}]}]}}
-- pinned/kustomization.yaml --
resources: [p.yaml]
-- pinned/p.yaml --
{apiVersion: v1, kind: Pod, metadata: {name: pinned, namespace: kube-system}, spec: {nodeName: cp-1, containers: [{name: c, image: i}]}}
`

func TestBatch_MatchesOverlaysWithVariables(t *testing.T) {
	tree := treeOf(overlayWithSharedPods)
	batch := NewBatch(tree)
	random := rand.New(rand.NewPCG(1, 2))
	const rounds = 150
	valid := 0
	for range rounds {
		name := []string{"cp-1", "cp-2", strings.Repeat("n", 249)}[random.IntN(3)]
		overlays := []string{"o", "pinned"}[:1+random.IntN(2)]
		vars := nodeselect.Vars{"name": name}
		for _, key := range []string{"ip", "zone", "unused"} {
			if n := random.IntN(8); n > 0 {
				vars[key] = []string{"", "a", "b"}[n%3]
			}
		}
		if random.IntN(8) == 0 {
			vars = nil
		}
		want, wantErr := OverlaysWithVariables(t.Context(), tree, overlays, name, vars)
		got, err := batch.OverlaysWithVariables(t.Context(), overlays, name, vars)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
			t.Fatalf("overlays %q with %q: got %v, %v; want %v, %v", overlays, vars, got, err, want, wantErr)
		}
		if err == nil {
			valid++
		}
	}
	if valid < rounds/5 || valid > rounds*4/5 {
		t.Errorf("%d of %d renders are valid, so the test does not cover both outcomes", valid, rounds)
	}
}

func TestBatch_SharesPodsThatVariablesDoNotAffect(t *testing.T) {
	batch := NewBatch(treeOf(overlayWithSharedPods))
	renderNode := func(name, ip string) Manifests {
		ms, err := batch.OverlaysWithVariables(t.Context(), []string{"o"}, name, nodeselect.Vars{"name": name, "ip": ip, "zone": "a"})
		if err != nil {
			t.Fatal(err)
		}
		return ms
	}
	first, sameAddress, otherAddress := renderNode("cp-1", "a"), renderNode("cp-2", "a"), renderNode("cp-3", "b")
	if file := "direct.yaml"; first.Of(file).Pod != sameAddress.Of(file).Pod {
		t.Error("a Pod was rendered again for a node that differs only in an unused variable")
	}
	if file := "plain.yaml"; first.Of(file).Pod != otherAddress.Of(file).Pod {
		t.Error("a Pod without variables was rendered again")
	}
}

// FuzzSubstitution checks that escaped text and the values of variables reach the output unchanged, and that arbitrary
// text either is rejected or stays a single list item.
func FuzzSubstitution(f *testing.F) {
	for _, text := range []string{"", "$", "${", "$${", "$$${node.v}", "${node.v}", "${node.", "${node.${node.v}}", "${HOME}", "a\n- b: [c]"} {
		f.Add(text, "${node.v}")
		f.Add("${node.v}", text)
	}
	f.Fuzz(func(t *testing.T, text, value string) {
		if !utf8.ValidString(text) {
			t.Skip("manifests are valid UTF-8")
		}
		s := &substitution{vars: nodeselect.Vars{"v": value}, remainingBytes: 1 << 30}
		got := s.substitute([]any{Escape(text), Reference("v") + Escape(text) + " " + Reference("v")}, fieldPath{})
		if want := []any{text, value + text + " " + value}; !reflect.DeepEqual(got, want) || len(s.invalidReferences) > 0 {
			t.Errorf("got %q and invalid references %v, want %q", got, s.invalidReferences, want)
		}
		wantItems := 1
		if text == Reference("v") && value == "" {
			wantItems = 0
		}
		if got := s.substitute([]any{text}, fieldPath{}).([]any); len(got) != wantItems {
			t.Errorf("got %q, want %d items", got, wantItems)
		}
		for _, ref := range s.invalidReferences {
			if line := findLine([]byte(text), ref.sourceLine(), 0); line < 0 || line > strings.Count(text[:ref.start], "\n")+1 {
				t.Errorf("reference at offset %d was located on line %d", ref.start, line)
			}
		}
	})
}
