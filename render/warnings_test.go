package render

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/nodeselect"
)

// checkWarnings checks that there is exactly one warning and that it contains want, or that there is none if want is empty.
func checkWarnings(t *testing.T, ms Manifests, want string) {
	t.Helper()
	got := ms.Warnings()
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0].String(), want)) {
		t.Errorf("got warnings %v, want %q", got, want)
	}
}

var addressVars = nodeselect.Vars{"name": "cp-1", "ip": "192.0.2.1"}

func TestOverlaysWithVariables_WarnsAboutEncodedFiles(t *testing.T) {
	const text = "# API\nbind ${node.ip}\n"
	for name, test := range map[string]struct {
		content []byte
		want    string
	}{
		"Latin-1":                          {[]byte("# f\xfcr\nbind ${node.ip}\n"), "o/lb.cfg line 2: binaryData[lb.cfg]: ${node.ip} is not substituted"},
		"little-endian UTF-16":             {encodeUTF16("\ufeff"+text, binary.LittleEndian), "o/lb.cfg line 2: binaryData[lb.cfg]: ${node.ip} is not substituted"},
		"big-endian UTF-16":                {encodeUTF16("\ufeff"+text, binary.BigEndian), "o/lb.cfg line 2: binaryData[lb.cfg]: ${node.ip} is not substituted"},
		"UTF-16 without a byte order mark": {encodeUTF16(text, binary.LittleEndian), "o/lb.cfg line 2: data[lb.cfg]: ${node.ip} is not substituted"},
		"Latin-1 without a reference":      {[]byte("# f\xfcr ${HOME}\n"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			tree := treeOf(overlayWithGenerator("files: [lb.cfg]", ""))
			tree["o/lb.cfg"] = &fstest.MapFile{Data: test.content}
			ms, err := OverlaysWithVariables(t.Context(), tree, []string{"o"}, "cp-1", addressVars)
			if err != nil {
				t.Fatal(err)
			}
			checkWarnings(t, ms, test.want)
			if got := ms[0].Volumes[0].Files[0].Data; string(got) != string(test.content) {
				t.Errorf("the file changed to %q", got)
			}
		})
	}
}

func TestOverlaysWithVariables_WarnsAboutSecrets(t *testing.T) {
	const fleet = "-- perch.yaml --\n{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [], allowPlainSecrets: true}\n"
	for value, want := range map[string]string{
		"${node.hunter2} ${node.ip}": "o/kustomization.yaml line 2: data[a]: ${node.ip} is not substituted, because this content belongs to a Secret",
		"${node.hunter2}":            "",
	} {
		t.Run(value, func(t *testing.T) {
			checkWarnings(t, mustRenderWithVariables(t, fleet+one("secretGenerator: [{name: s, literals: ['a="+value+"']}]"), addressVars), want)
		})
	}
}

func TestOverlaysWithVariables_WarnsAboutNearMisses(t *testing.T) {
	for _, text := range []string{"${nodes.ip}", "${Node.ip}", "${NODE.IP}", "${ node.ip }", "${ndoe.ip}", "${vars.ip}", "${.node.ip}", "$(node.ip)", "$node.ip", "{node.ip}", "{$node.ip}", "{{ .Node.IP }}", "${{ node.ip }}"} {
		message := text + " is not a reference to a node variable, and is not substituted: did you mean ${node.ip}?"
		t.Run(text+" is reported in a Pod", func(t *testing.T) {
			ms := mustRenderWithVariables(t, overlayWithArgs("${node.name}", "--ip="+text), addressVars)
			checkWarnings(t, ms, "o/p.yaml line 12: spec.containers[0].args[1]: "+message)
			if got := ms[0].Pod.Spec.Containers[0].Args[1]; got != "--ip="+text {
				t.Errorf("the argument changed to %q", got)
			}
		})
		t.Run(text+" is reported in a mounted file", func(t *testing.T) {
			tree := overlayWithGenerator("files: [lb.cfg]", "") + "-- o/lb.cfg --\nlisten\nbind " + text + ":443\n"
			checkWarnings(t, mustRenderWithVariables(t, tree, addressVars), "o/lb.cfg line 2: data[lb.cfg]: "+message)
		})
	}
	for _, text := range []string{"${node.ip}", "{${node.ip}}", "$${node.ip}", "$${nodes.ip}", "$$(node.ip)", "${NODE_IP}", "$(NODE_NAME)", "${node}.ip", "$node.example.com", "$NODE.ip", "${host.name}", "${var.region}", "for node in nodes:\n  print(f'{node.name}')"} {
		t.Run(text+" is not reported", func(t *testing.T) {
			checkWarnings(t, mustRenderWithVariables(t, overlayWithArgs(text), addressVars), "")
		})
	}
	t.Run("every node of a batch gets the warning", func(t *testing.T) {
		batch := NewBatch(treeOf(overlayWithArgs("${nodes.ip}")))
		for _, vars := range []nodeselect.Vars{addressVars, {"other": ""}} {
			ms, err := batch.OverlaysWithVariables(t.Context(), []string{"o"}, "cp-1", vars)
			if err != nil {
				t.Fatal(err)
			}
			checkWarnings(t, ms, "did you mean ${node.ip}?")
		}
	})
}

func TestOverlays_WarnsAboutOverriddenFlags(t *testing.T) {
	// The flags of the base start on line 13.
	newTree := func(program, baseFlags, appended, includedAs string) string {
		kind := map[string]string{"components": "Component", "patches": ""}[includedAs]
		patches := fmt.Sprintf("patches:\n- target: {kind: Pod}\n  patch: |\n    - {op: add, path: /spec/containers/0/command/-, value: %q}\n", appended)
		tree := "-- o/p.yaml --\n" + pod("p", "    command:\n    - "+program+"\n    - ${node.empty}\n    - "+strings.ReplaceAll(baseFlags, " ", "\n    - ")+"\n")
		if kind == "" {
			return tree + "-- o/kustomization.yaml --\nresources: [p.yaml]\n" + patches
		}
		return tree + "-- o/kustomization.yaml --\nresources: [p.yaml]\ncomponents: [../c]\n-- c/kustomization.yaml --\nkind: Component\n" + patches
	}
	vars := nodeselect.Vars{"empty": "", "level": "4"}
	for name, test := range map[string]struct {
		program, base, appended string
		isOverridden            bool
	}{
		"another value":                     {"kube-apiserver", "--shutdown-delay-duration=10s", "--shutdown-delay-duration=3s", true},
		"a value in a separate item":        {"kube-apiserver", "--bind-address 192.0.2.1", "--bind-address=192.0.2.2", true},
		"a value from a variable":           {"kube-scheduler", "--v=${node.level}", "--v=2", true},
		"an appended variable":              {"kube-scheduler", "--v=2", "--v=${node.level}", true},
		"a number with a plural name":       {"kube-controller-manager", "--concurrent-gc-syncs=5", "--concurrent-gc-syncs=9", true},
		"another value of a feature gate":   {"kube-apiserver", "--feature-gates=A=true,B=true", "--feature-gates=B=false", true},
		"a list of etcd":                    {"etcd", "--listen-client-urls=https://a:1", "--listen-client-urls=https://b:1", true},
		"the same value":                    {"kube-apiserver", "--profiling", "--profiling=true", false},
		"another feature gate":              {"kube-apiserver", "--feature-gates=A=true", "--feature-gates=B=true", false},
		"a list that grows":                 {"kube-apiserver", "--enable-admission-plugins=A", "--enable-admission-plugins=B", false},
		"another file":                      {"kube-apiserver", "--audit-policy-file=a", "--audit-policy-file=b", true},
		"another API":                       {"kube-apiserver", "--runtime-config=a/v1", "--runtime-config=b/v1=true", false},
		"another feature gate of etcd":      {"etcd", "--feature-gates=A=true", "--feature-gates=B=true", false},
		"a repetition within the base":      {"kube-apiserver", "--v=1 --v=2", "--profiling", false},
		"a program whose rules are unknown": {"haproxy", "--f=a", "--f=b", false},
	} {
		t.Run(name, func(t *testing.T) {
			ms := mustRenderWithVariables(t, newTree(test.program, test.base, test.appended, "components"), vars)
			if !test.isOverridden {
				checkWarnings(t, ms, "")
				return
			}
			checkWarnings(t, ms, "o/p.yaml line 13: ")
			checkWarnings(t, ms, ", which a component appends (c/kustomization.yaml line 5)")
		})
	}
	t.Run("the message has both values", func(t *testing.T) {
		checkWarnings(t, mustRenderWithVariables(t, newTree("etcd", "--name=a", "--name=b", "components"), vars), "Pod kube-system/p: --name=a is followed by --name=b, which")
	})
	t.Run("an overlay may override its base", func(t *testing.T) {
		tree := strings.Replace(newTree("etcd", "--name=a", "--name=b", "patches"), "patches:", "components: [../c]\npatches:", 1)
		checkWarnings(t, mustRenderWithVariables(t, tree+"-- c/kustomization.yaml --\nkind: Component\nnamespace: kube-system\n", vars), "")
	})
}
