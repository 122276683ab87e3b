package render

import (
	"errors"
	"strings"
	"testing"
)

// github.com/git-lfs/git-lfs: docs/spec.md, "The Pointer".
const lfsPointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a214614ab2935c943f9e0ff69d22eadbb8f32b1258daaa5e2ca24d17e2393\nsize 12345\n"

func TestErrorsNameOverlayFileLineAndField(t *testing.T) {
	for name, tt := range map[string]struct{ tree, want string }{
		"an unknown field in a base": {
			"-- o/kustomization.yaml --\nresources: [../base]\nnamePrefix: my-\n-- base/kustomization.yaml --\nresources: [etcd.yaml]\n-- base/etcd.yaml --\n" + pod("etcd", "    imagePullPolic: Always\n"),
			`render overlay "o": base/etcd.yaml line 10: Pod kube-system/my-etcd: spec.containers[0].imagePullPolic: unknown field`,
		},
		"an unknown field in the second Pod of a file": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + pod("a") + "---\n" + pod("b", "  hostnetwork: true\n"),
			`render overlay "o": o/p.yaml line 20: Pod kube-system/b: spec.hostnetwork: unknown field`,
		},
		"an unknown field in a merge patch that adds a container in front": {
			one("patches: [{path: add.yaml}]", "-- o/add.yaml --\n"+strings.ReplaceAll(pod("p", "    imag: x\n"), "name: c", "name: d")),
			`render overlay "o": o/add.yaml line 10: Pod kube-system/p: spec.containers[0].imag: unknown field`,
		},
		"a mistake in the old container is found although a patch moved it": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\npatches: [{path: add.yaml}]\n-- o/p.yaml --\n" + pod("p", "    imag: x\n") + "-- o/add.yaml --\n" + strings.ReplaceAll(pod("p"), "name: c", "name: d"),
			`render overlay "o": o/p.yaml line 10: Pod kube-system/p: spec.containers[1].imag: unknown field`,
		},
		"a JSON patch in a file": {
			one("patches: [{path: j.yaml, target: {kind: Pod}}]", "-- o/j.yaml --\n- op: add\n  path: /spec/containers/0/nope\n  value: 1\n"),
			`render overlay "o": o/j.yaml line 2: Pod kube-system/p: spec.containers[0].nope: unknown field`,
		},
		"a patch that takes a needed field away": {
			one("patches: [{path: j.yaml, target: {kind: Pod}}]", "-- o/j.yaml --\n- op: remove\n  path: /metadata/namespace\n"),
			`render overlay "o": o/j.yaml line 2: Pod p: metadata.namespace: is required: the kubelet would silently use "default"`,
		},
		"a value that a patch replaced": {
			one("patches: [{path: add.yaml}]", "-- o/add.yaml --\n"+strings.ReplaceAll(pod("p"), "i:1", "\"\"")),
			`render overlay "o": o/add.yaml line 9: Pod kube-system/p: spec.containers[0].image: Required value`,
		},
		"a patch whose container is misspelt": {
			one("patches: [{path: add.yaml}]", "-- o/add.yaml --\napiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: kube-system}\nspec:\n  containers:\n  - name: cc\n    args: [x]\n"),
			`render overlay "o": o/add.yaml line 6: Pod kube-system/p: spec.containers[0].image: Required value: the Pod has no container "cc", so this patch adds one; did you mean c?`,
		},
		"an inline patch whose container is misspelt": {
			one("patches:\n- target: {kind: Pod}\n  patch: |\n    apiVersion: v1\n    kind: Pod\n    metadata: {name: any}\n    spec: {containers: [{name: cc, args: [x]}]}"),
			`render overlay "o": o/kustomization.yaml line 4: Pod kube-system/p: spec.containers[0].image: Required value: the Pod has no container "cc"`,
		},
		"a container without an image that a patch changes": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\npatches: [{path: add.yaml}]\n-- o/p.yaml --\n" + strings.ReplaceAll(pod("p"), "    image: i:1\n", "") +
				"-- o/add.yaml --\napiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: kube-system}\nspec: {containers: [{name: c, args: [x]}]}\n",
			`render overlay "o": o/p.yaml line 8: Pod kube-system/p: spec.containers[0].image: Required value`,
		},
		"a value that a patch for another Pod has too": {
			"-- o/kustomization.yaml --\nresources: [p.yaml, q.yaml]\npatches: [{path: add.yaml}]\n-- o/p.yaml --\n" + strings.ReplaceAll(pod("p"), "i:1", "\"\"") +
				"-- o/q.yaml --\n" + pod("q") + "-- o/add.yaml --\n" + strings.ReplaceAll(pod("q"), "i:1", "j:1"),
			`render overlay "o": o/p.yaml line 9: Pod kube-system/p: spec.containers[0].image: Required value`,
		},
		"an inline patch": {
			one("patches:\n- target: {kind: Pod}\n  patch: |\n    - {op: add, path: /spec/nope, value: 1}"),
			`render overlay "o": o/kustomization.yaml line 4: Pod kube-system/p: spec.nope: unknown field`,
		},
		"an old inline patch": {
			one("patchesStrategicMerge:\n- |\n  apiVersion: v1\n  kind: Pod\n  metadata: {name: p, namespace: kube-system}\n  spec: {nope: 1}"),
			`render overlay "o": o/kustomization.yaml line 3: Pod kube-system/p: spec.nope: unknown field`,
		},
		"a pointer of Git LFS": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + lfsPointer,
			`render overlay "o": o/kustomization.yaml line 1: resources[0]: "o/p.yaml" is a Git LFS pointer, and LFS objects are not fetched: commit the file itself with git lfs untrack FILE, then git add --renormalize FILE`,
		},
		"a pointer of Git LFS as data": {
			one("configMapGenerator: [{name: c, files: [data.bin]}]", "-- o/data.bin --\n"+lfsPointer),
			`render overlay "o": o/kustomization.yaml line 2: configMapGenerator[0].files[0]: "o/data.bin" is a Git LFS pointer, and LFS objects are not fetched: commit the file itself with git lfs untrack FILE, then git add --renormalize FILE`,
		},
		"no namespace": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + strings.Replace(pod("p"), "  namespace: kube-system\n", "", 1),
			`render overlay "o": o/p.yaml line 3: Pod p: metadata.namespace: is required: the kubelet would silently use "default"`,
		},
		"a Secret in plain text": {
			one("", "-- o/kustomization.yaml --\nresources: [s.yaml]\n-- o/s.yaml --\napiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {password: hunter2}\n"),
			`render overlay "o": o/s.yaml line 4: stringData[password]: Secret default/s: "password" is in plaintext and remains readable in the Git history: encrypt it with sops, under data or stringData of a Secret manifest or as a file of a secretGenerator, and rotate the secret; or set allowPlainSecrets: true in the fleet file (perch.yaml). To exclude a Secret that only replacements use, annotate it with config.kubernetes.io/local-config: "true"`,
		},
		"a Deployment": {
			one("", "-- o/kustomization.yaml --\nresources: [d.yaml]\n-- o/d.yaml --\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d}\n"),
			`render overlay "o": o/d.yaml line 2: Deployment "d" (apps/v1): only Pods can be rendered, because the kubelet runs only Pods from files`,
		},
		"a wave that is none": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + strings.Replace(pod("p"), "spec:", "  annotations:\n    perch/wave: soon\nspec:", 1),
			`render overlay "o": o/p.yaml line 7: Pod kube-system/p: metadata.annotations[perch/wave]: "soon" must be an integer from 0 to 1000`,
		},
		"our own annotation": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + strings.Replace(pod("p"), "spec:", "  annotations: {perch/digest: x}\nspec:", 1),
			`render overlay "o": o/p.yaml line 6: Pod kube-system/p: metadata.annotations[perch/digest]: must not be set: it is managed by perch`,
		},
		"Kind for kind": {
			one("", "-- o/kustomization.yaml --\nresources: [d.yaml]\n-- o/d.yaml --\napiVersion: v1\nKind: Pod\nmetadata: {name: d}\n"),
			`render overlay "o": o/d.yaml line 2: kind: is missing; found "Kind": did you mean "kind"?`,
		},
		"a duplicate key in the second document": {
			one("", "-- o/kustomization.yaml --\nresources: [d.yaml]\n-- o/d.yaml --\n"+pod("a")+"---\n"+pod("b", "    image: j\n")),
			`render overlay "o": o/d.yaml line 20: spec.containers[0].image: duplicate key, first defined on line 19`,
		},
		"a syntax error in a resource": {
			one("", "-- o/kustomization.yaml --\nresources: [d.yaml]\n-- o/d.yaml --\napiVersion: v1\n\tkind: Pod\n"),
			`render overlay "o": o/d.yaml line 2: invalid YAML: the line is indented with a tab; YAML must be indented with spaces`,
		},
		"an empty resource": {
			one("", "-- o/kustomization.yaml --\nresources: [d.yaml]\n-- o/d.yaml --\n# nothing\n"),
			`render overlay "o": o/d.yaml: is empty`,
		},
		"a missing resource":          {one("components: [../c]"), `render overlay "o": o/kustomization.yaml line 2: components[0]: "c" not found in the repository`},
		"a missing file, maybe a URL": {one("patches: [{path: bitbucket.org/org/p.yaml}]"), `o/kustomization.yaml line 2: patches[0].path: "o/bitbucket.org/org/p.yaml" not found in the repository; if it is remote: perch renders without network access; vendor it into the repository and use a relative path`},
		"an absolute path":            {one("patches: [{path: /etc/passwd}]"), `o/kustomization.yaml line 2: patches[0].path: "/etc/passwd" is absolute: must be relative to this kustomization's directory`},
		"a path out of the tree":      {one("components: [../../c]"), `o/kustomization.yaml line 2: components[0]: "../../c" is outside the repository`},
		"a file of another folder":    {one("patches: [{path: ../x.yaml}]", "-- x.yaml --\na: b\n"), `o/kustomization.yaml line 2: patches[0].path: "../x.yaml" is outside this kustomization's directory: kustomize can include only directories from other locations`},
		"no kustomization":            {"-- o/p.yaml --\n" + pod("p"), `render overlay "o": no kustomization.yaml found in "o"`},
		"no folder":                   {"-- x --\n", `render overlay "o": "o" not found in the repository`},
		"two kustomizations":          {one("", "-- o/Kustomization --\nresources: [p.yaml]\n"), `render overlay "o": found multiple kustomization files in "o": o/kustomization.yaml, o/Kustomization`},
		"a cycle":                     {"-- o/kustomization.yaml --\nresources: [../a]\n-- a/kustomization.yaml --\nresources: [../o]\n", `render overlay "o": a/kustomization.yaml line 1: resources[0]: "o" includes itself: o → a → o`},
		"a base above":                {"-- o/kustomization.yaml --\nresources: [b]\n-- o/b/kustomization.yaml --\nresources: [..]\n", `o/b/kustomization.yaml line 1: resources[0]: "o" includes itself`},
		"a component as a base":       {"-- o/kustomization.yaml --\nresources: [../c]\n-- c/kustomization.yaml --\napiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\n", `c/kustomization.yaml line 2: kind: must be Kustomization when included this way, got "Component"`},
		"a base as a component":       {one("components: [../c]", "-- c/kustomization.yaml --\nnamePrefix: x\n"), `c/kustomization.yaml line 1: kind: must be Component when included this way, got ""`},
		"an overlay of nothing":       {"-- o/kustomization.yaml --\nnamePrefix: x\n", `render overlay "o": renders nothing: refusing to treat this as a request to remove all Pods`},
		"a patch without its target":  {one("patches: [{path: add.yaml}]", "-- o/add.yaml --\n"+pod("q")), `render overlay "o": o/add.yaml line 4: metadata.name: patch target Pod kube-system/q not found; available: Pod kube-system/p`},
		"a patch without a namespace": {
			one("patches:\n- patch: |\n    apiVersion: v1\n    kind: Pod\n    metadata: {name: p}\n    spec: {hostPID: true}"),
			`render overlay "o": o/kustomization.yaml line 3: metadata.name: patch target Pod p (no namespace) not found; available: Pod kube-system/p`,
		},
		"an alias bomb": {one("", "-- o/p.yaml --\na: &a [x,x,x,x,x,x,x,x,x,x]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a,*a]\nc: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b,*b]\nd: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c,*c]\ne: [*d,*d,*d,*d,*d,*d,*d,*d,*d,*d]\n"), `o/p.yaml line 1: invalid YAML: aliases expand to too many nodes`},
		"a file name that is too long": {
			"-- o/kustomization.yaml --\nresources: [p.yaml]\n-- o/p.yaml --\n" + pod(strings.Repeat("p", 230)),
			`metadata.name: file name ` + strings.Repeat("p", 230) + `.yaml exceeds 220 bytes`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			ms, err := overlays(t, treeOf(tt.tree), "o")
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got:\n%v\nwant:\n%s", err, tt.want)
			}
			if ms != nil || !errors.As(err, new(Problems)) {
				t.Errorf("%d manifests, error %T", len(ms), err)
			}
		})
	}
}

func TestTheSameMistakesAreSaidTheSameWayEachTime(t *testing.T) {
	tree := treeOf("-- o/kustomization.yaml --\n{resources: [p.yaml], patches: [{patch: \"a: 'x\"}], patchesJson6902: [{patch: \"- b: 'y\"}]}\n-- o/p.yaml --\n" + pod("p"))
	_, first := overlays(t, tree, "o")
	for range 100 {
		if _, err := overlays(t, tree, "o"); first == nil || err == nil || err.Error() != first.Error() {
			t.Fatalf("first:\n%v\nthen:\n%v", first, err)
		}
	}
}

func TestAllMistakesOfAllOverlaysAreReportedAtOnce(t *testing.T) {
	tree := treeOf("-- a/kustomization.yaml --\nresources: [x.yaml]\nnope: 1\n-- b/kustomization.yaml --\nresources: [p.yaml, q.yaml]\n-- b/p.yaml --\n" +
		pod("p", "    imag: x\n") + "-- b/q.yaml --\n" + pod("q", "  serviceAccountName: x\n  hostnetwork: true\n") + "-- c/kustomization.yaml --\nresources: [https://x.y/z, https://x.y/w]\n")
	_, err := overlays(t, tree, "a", "b", "c", "../d")
	for _, want := range []string{"a/kustomization.yaml line 2: nope", "b/p.yaml line 10: ", "b/q.yaml line 10: ", "b/q.yaml line 11: ", "resources[0]", "resources[1]", `overlay "../d"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("missing %q in:\n%v", want, err)
		}
	}
}

func TestOverlaysThatClash(t *testing.T) {
	tree := treeOf("-- a/kustomization.yaml --\nresources: [../base]\n-- b/kustomization.yaml --\nresources: [../base]\n-- base/kustomization.yaml --\nresources: [p.yaml]\n-- base/p.yaml --\n" + pod("p") +
		"-- c/kustomization.yaml --\nresources: [c.yaml]\n-- c/c.yaml --\n" + pod("c", "    ports: [{containerPort: 80, hostPort: 80}]\n") +
		"-- d/kustomization.yaml --\nresources: [d.yaml]\n-- d/d.yaml --\n" + pod("d", "    ports: [{containerPort: 80}]\n  hostNetwork: true\n"))
	_, err := overlays(t, tree, "d", "c", "b", "a")
	for _, want := range []string{
		`Pod kube-system/p is defined twice: overlay "a" (base/p.yaml) and overlay "b" (base/p.yaml); ` +
			"edit nodeNames or nodeSelector in the fleet file so that no node matches both overlays\n",
		`Pods kube-system/c and kube-system/d both use host port 80/TCP: the kubelet would permanently reject one of them: overlay "c" (c/c.yaml) and overlay "d" (d/d.yaml)`,
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("missing %q in:\n%v", want, err)
		}
	}
	if ms, err := overlays(t, tree, "a", "c"); err != nil || len(ms) != 2 {
		t.Errorf("got %d, %v", len(ms), err)
	}
}
