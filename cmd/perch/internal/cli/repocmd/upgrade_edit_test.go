package repocmd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// In the files of these tests, VERSION marks a version that must change, and «…» marks the text that must exist only
// while the old version is emulated. All other bytes must stay as they are.
var emulationOnlyPattern = regexp.MustCompile(`(?s)«(.*?)»`)

func expandMarks(text, version string, isEmulating bool) string {
	replacement := ""
	if isEmulating {
		replacement = "$1"
	}
	return strings.NewReplacer("VERSION", version, "FLAG", "--emulated-version=1.36").Replace(emulationOnlyPattern.ReplaceAllString(text, replacement))
}

func TestUpgrade_EditsOnlyWhatTakesEffect(t *testing.T) {
	const (
		head     = "apiVersion: v1\nkind: Pod\nmetadata: {name: api, namespace: kube-system}\nspec:\n  containers:\n  - name: api\n"
		image    = "    image: registry.k8s.io/kube-apiserver:vVERSION\n"
		oldImage = "    image: registry.k8s.io/kube-apiserver:v1.36.3\n"
		command  = "    command:\n    - kube-apiserver\n    - --v=2«\n    - FLAG»\n"
		list     = "resources: [api.yaml]\n"
	)
	for name, files := range map[string]map[string]string{
		"comments, quotes and another registry": {"a/api.yaml": "# Was v1.36.3 in May.\n" + head +
			"    image:   'mirror.example.com:5000/k8s-1.36.3/kube-apiserver:vVERSION-arm64'  # not 1.36.3\n    command:\n      - kube-apiserver\n" +
			"      -   \"--v=2\"   # quiet«\n      -   \"FLAG\"»\n\n      # - --v=9\n"},
		"CRLF and a byte order mark": {"a/api.yaml": "\ufeff" + strings.ReplaceAll(head+image+command, "\n", "\r\n")},
		"no final newline":           {"a/api.yaml": head + image + strings.TrimSuffix(command, "\n")},
		"a flow list":                {"a/api.yaml": head + image + "    command: [kube-apiserver]\n    args: [--v, '2'«, 'FLAG'»] # flags\n"},
		"JSON": {"a/api.yaml": `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "api", "namespace": "kube-system"}, "spec": {"containers": [{"name": "api",
  "image": "registry.k8s.io/kube-apiserver:vVERSION",
  "command": [
    "kube-apiserver",
    "--v=2"«,
    "FLAG"»
  ]}]}}`},
		"the image's entrypoint": {"a/api.yaml": head + image + "    args:\n    - --v=2«\n    - FLAG»\n"},
		"a shell script":         {"a/api.yaml": head + image + "    command:\n    - sh\n    - -c\n    - |\n      exec /bin/kube-apiserver« FLAG» \\\n        --v=2\n"},
		"a flag whose value is a variable": {
			"perch.yaml": oneOverlay + "nodes: [{name: cp-1, vars: {v: '2'}}]\n",
			"a/api.yaml": head + image + "    command:\n    - kube-apiserver«\n    - FLAG»\n    - --v\n    - ${node.v}\n",
		},
		"the images of a kustomization": {
			"a/kustomization.yaml": list + "images:\n- {name: registry.k8s.io/kube-apiserver, newName: example.com/api, newTag: vVERSION} # pinned\n",
			"a/api.yaml":           head + oldImage + command + "  initContainers: [{name: init, image: 'registry.k8s.io/kube-apiserver:v1.36.3', command: [ls]}]\n",
		},
		"a patch that replaces the image and the command": {
			"a/kustomization.yaml": list + "patches: [{path: patch.yaml}]\n",
			"a/api.yaml":           head + oldImage + "    command:\n    - kube-apiserver\n    - --v=2\n",
			"a/patch.yaml":         head + image + command,
		},
		"an inline patch": {
			"a/kustomization.yaml": list + "patches:\n- patch: |-\n    " + strings.ReplaceAll(head+image+command, "\n", "\n    ") + "\n",
			"a/api.yaml":           head + oldImage,
		},
		"JSON patches that test the image and the end of the list": {
			"a/kustomization.yaml": list + "patches: [{path: patch.yaml, target: {name: api}}]\n",
			"a/api.yaml":           head + image + "    command:\n    - kube-apiserver«\n    - FLAG»\n    - --v=2\n",
			"a/patch.yaml": "- {op: test, path: /spec/containers/0/image, value: 'registry.k8s.io/kube-apiserver:vVERSION'}\n" +
				"- {op: test, path: /spec/containers/0/command/-1, value: --v=2}\n- {op: add, path: /spec/containers/0/command/-, value: --profiling=false}\n",
		},
		"node variables": {
			"perch.yaml": oneOverlay + "nodes:\n- {name: cp-1, vars: {version: VERSION, app: 1.36.3}}\n- name: cp-2\n  vars:\n    version: \"VERSION\" # canary\n",
			"a/api.yaml": head + "    image: registry.k8s.io/kube-apiserver:v${node.version}\n" + command,
		},
		"an overlay for nodes that are not listed": {
			"perch.yaml":           "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeNames: [cp-1]}, {path: b, nodeNames: ['new-*']}]\nnodes: [{name: cp-1}]\n",
			"a/api.yaml":           head + image + command,
			"b/kustomization.yaml": list,
			"b/api.yaml":           head + image + command,
			"unused/api.yaml":      head + oldImage,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := map[string]string{"perch.yaml": oneOverlay, "a/kustomization.yaml": list}
			for file, text := range files {
				start[file] = expandMarks(text, "1.36.3", false)
			}
			r := newUpgradeRepo(t, start)
			for _, isEmulating := range []bool{true, false} {
				r.step("--to v1.37.2")
				for file, text := range files {
					if got, want := r.read(file), expandMarks(text, "1.37.2", isEmulating); got != want {
						t.Fatalf("%s is:\n%s\nwant:\n%s", file, got, want)
					}
				}
			}
		})
	}
}

func TestUpgrade_KeepsTheStyleOfEtcdTags(t *testing.T) {
	for _, c := range []struct{ from, target, want string }{
		{"3.6.8-1", "3.6.16", "3.6.16-0"},
		{"3.6.8-0", "v3.6.16-2", "3.6.16-2"},
		{"v3.6.8", "3.6.16-0", "v3.6.16"},
		{"3.6.8-0", "3.6.8-1", "3.6.8-1"},
		{"3.6.8-1", "3.6.8", "3.6.8-1"},
		{"v3.6.8", "3.6.8-0", "v3.6.8"},
		{"v3.6.8-arm64", "3.6.16-amd64", "v3.6.16-arm64"},
		{"v3.6.8-vendor.1", "3.6.16-vendor.4", "v3.6.16-vendor.4"},
	} {
		r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"a/etcd.yaml": controlPlanePod("etcd", c.from)}))
		r.finish("--etcd " + c.target)
		if got := r.read("a/etcd.yaml"); got != controlPlanePod("etcd", c.want) {
			t.Errorf("%s to %s: want the tag %s:\n%s", c.from, c.target, c.want, got)
		}
	}
}

func TestUpgrade_RemovesAFlagThatAPersonAdded(t *testing.T) {
	for name, c := range map[string]struct{ item, variable, file, want string }{
		"the comment on its line is kept": {item: "--emulated-version=1.36 # Until Monday.", variable: "x", file: "a/api.yaml", want: "    - kube-apiserver\n    # Until Monday.\n"},
		"a variable is emptied":           {item: "${node.flag}", variable: "--emulated-version=1.36", file: "perch.yaml", want: `{flag: ""}`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{
				"perch.yaml":           oneOverlay + "nodes: [{name: cp-1, vars: {flag: " + c.variable + "}}]\n",
				"a/kustomization.yaml": "resources: [api.yaml]\n",
				"a/api.yaml":           controlPlanePod("kube-apiserver", "v1.37.2", c.item),
			}))
			r.finish("--to v1.37.2")
			if got := r.read(c.file); !strings.Contains(got, c.want) {
				t.Errorf("%s lacks %q:\n%s", c.file, c.want, got)
			}
		})
	}
}

func TestUpgrade_NamesAnEncodingThatItCannotEdit(t *testing.T) {
	encoded := "\xff\xfe"
	for _, char := range controlPlanePod("kube-apiserver", "v1.36.3") {
		encoded += string(char) + "\x00"
	}
	out, code := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"a/api.yaml": encoded})).run("--to v1.37.2")
	if code == cli.ExitOK || !strings.Contains(out, "a/api.yaml") || !strings.Contains(out, "UTF-16") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestUpgrade_WorksInGeneratedRepositories(t *testing.T) {
	const testdata = "../../repo/scaffold/testdata/"
	for _, dir := range []string{testdata + "golden/1.37", "../../../../../examples/fleet"} {
		t.Run(strings.TrimPrefix(filepath.Clean(strings.ReplaceAll(dir, "../", "")), "repo/scaffold/"), func(t *testing.T) {
			t.Parallel()
			r := upgradeRepo{Repo: gittest.New(t), t: t}
			if err := os.CopyFS(r.Dir, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			r.CommitAll("Start")
			if steps := r.step("--to v1.38.1").Steps; len(steps) != 2 || steps[1].Problem != "" {
				t.Fatalf("got steps %+v, want two without a problem", steps)
			}
			want := "6 insertions(+), 3 deletions(-)"
			if strings.HasPrefix(dir, testdata) {
				want = "8 insertions(+), 3 deletions(-)"
			}
			if stat := r.Git("diff", "--shortstat", "HEAD~"); !strings.HasSuffix(stat, want) {
				t.Errorf("want three tags, three flags, and fast restarts in the base that perch init wrote:\n%s", r.Git("diff", "HEAD~"))
			}
		})
	}
}
