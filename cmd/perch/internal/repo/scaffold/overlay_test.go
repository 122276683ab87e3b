package scaffold

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
)

const (
	cp1Kustomization = "overlays/cp-1/kustomization.yaml"

	standInPod = `apiVersion: v1
kind: Pod
metadata: {name: dns-standin, namespace: kube-system, annotations: {perch/stands-in-for: k8s-app=dns}}
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000
  containers: [{name: dns, image: example.com/dns:1}]
`

	generators = `
# Our settings.
configMapGenerator:
- {name: audit, namespace: kube-system, files: [policy.yaml]}
- {name: tuning, namespace: kube-system, literals: [GOGC=50]}   # measured
secretGenerator:
- {name: encryption, namespace: kube-system, literals: [config=none]}

patches:
# Auditing and encryption.
- path: kube-apiserver-patch.yaml
  target: {kind: Pod, namespace: kube-system, name: kube-apiserver}
`

	userPatch = `- {op: add, path: /spec/containers/0/command/-, value: --audit-policy-file=/audit/policy.yaml}
- {op: add, path: /spec/containers/0/command/-, value: --encryption-provider-config=/encryption/config}
- {op: add, path: /spec/containers/0/envFrom, value: [{configMapRef: {name: tuning}}]}
- {op: add, path: /spec/containers/0/volumeMounts/-, value: {name: audit, mountPath: /audit}}
- {op: add, path: /spec/containers/0/volumeMounts/-, value: {name: encryption, mountPath: /encryption}}
- {op: add, path: /spec/volumes/-, value: {name: audit, configMap: {name: audit}}}
- {op: add, path: /spec/volumes/-, value: {name: encryption, secret: {secretName: encryption}}}
`
)

// generatedObjects lists the objects of generators as they are reported once userPatch has no effect.
func generatedObjects() []string {
	return []string{"ConfigMap audit in kube-apiserver", "ConfigMap tuning in kube-apiserver", "Secret encryption in kube-apiserver"}
}

// newOverlayFleet returns a repository for cp-1, whose own overlay has these fields after its resources.
func newOverlayFleet(t *testing.T, version, fields string) testFleet {
	t.Helper()
	f := newTestFleet(t, version, "cp-1")
	f.replace("perch.yaml", "path: base", "path: overlays/cp-1")
	f.write(cp1Kustomization, "resources:\n- ../../base\n"+fields)
	return f
}

// newCustomizedFleet returns a repository in which a person has given cp-1 generators, a patch with the name that init
// would choose, a Pod, a stand-in and an unused file.
func newCustomizedFleet(t *testing.T, version string) testFleet {
	t.Helper()
	f := newOverlayFleet(t, version, "- standin.yaml # for outages\n- vip.yaml\n"+generators)
	f.extend("perch.yaml", "allowPlainSecrets: true\n")
	f.write("overlays/cp-1/kube-apiserver-patch.yaml", userPatch)
	f.write("overlays/cp-1/policy.yaml", "rules: []\n")
	f.write("overlays/cp-1/standin.yaml", standInPod)
	f.write("overlays/cp-1/vip.yaml", "# Ours.\n"+kubeVIP)
	f.write("overlays/cp-1/notes.yaml", "todo: nothing\n")
	return f
}

func TestAdd_NamesOmissionsOfNewNode(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	f.extend("perch.yaml", "allowPlainSecrets: true\n")
	f.write("base/standin.yaml", standInPod)
	f.write("base/policy.yaml", "rules: []\n")
	f.write("base/kube-apiserver-patch.yaml", userPatch)
	f.extend(baseFile, "- standin.yaml\n"+generators)
	f.replace("base/kube-apiserver.yaml", "=NodeRestriction", "=NodeRestriction,AlwaysPullImages")
	files := kubeadmFiles(t, "1.37", "cp-2")
	files["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], "  volumes:\n", "  volumes:\n  - {name: audit, hostPath: {path: /etc/audit}}\n")
	r := f.adopt("cp-2", files)
	want := Omissions{
		LostFlags:       []string{"kube-apiserver --audit-policy-file", "kube-apiserver --encryption-provider-config"},
		ChangedFlags:    []string{"kube-apiserver --enable-admission-plugins"},
		LostVolumes:     []string{"kube-apiserver audit", "kube-apiserver encryption"},
		LostVariables:   []string{"kube-apiserver GOGC"},
		DetachedObjects: generatedObjects(),
	}
	if !reflect.DeepEqual(r.Omissions, want) || f.render("cp-2").Of("dns-standin.yaml") == nil {
		t.Errorf("omissions %+v; the node has %v", r.Omissions, f.render("cp-2"))
	}
}

func TestAdd_KeepsUserFilesAfterUpgradeOnNewDisk(t *testing.T) {
	for name, newline := range map[string]string{"LF": "\n", "CRLF": "\r\n"} {
		t.Run(name, func(t *testing.T) {
			f := newCustomizedFleet(t, "1.36")
			f.replace("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n\n    # Ours.\n")
			for file, text := range f.files() {
				f.write(file, strings.ReplaceAll(text, "\n", newline))
			}
			before := f.files()
			r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
			images := strings.NewReplacer("v1.36.3", "v1.37.2", "3.6.8-0", "3.7.0-0")
			for file, text := range before {
				got := f.read(file)
				isExtended := file == cp1Kustomization && strings.HasPrefix(got, text)
				if got != images.Replace(text) && !isExtended {
					t.Errorf("%s is now\n%s", file, got)
				}
			}
			want := Omissions{
				LostFlags:       []string{"kube-apiserver --audit-policy-file", "kube-apiserver --encryption-provider-config"},
				LostVolumes:     []string{"kube-apiserver audit", "kube-apiserver encryption"},
				LostVariables:   []string{"kube-apiserver GOGC"},
				DetachedObjects: generatedObjects(),
			}
			if !reflect.DeepEqual(r.Omissions, want) || !slices.Equal(r.PodsToStart, []string{"kube-system/kube-vip"}) || !r.BaseUpgraded {
				t.Errorf("omissions %+v, starts %v, moved %v", r.Omissions, r.PodsToStart, r.BaseUpgraded)
			}
			if set := f.render("cp-1"); set.Of("dns-standin.yaml") == nil || set.Of("kube-vip.yaml") == nil {
				t.Errorf("the node has %v", set)
			}
			if again := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !reflect.DeepEqual(again.Omissions, want) {
				t.Errorf("a second run names %+v", again.Omissions)
			}
		})
	}
}

func TestAdd_KeepsReferences(t *testing.T) {
	for name, change := range map[string][2]string{
		"another flag":      {"    - kube-apiserver\n", "    - kube-apiserver\n    - --v=3\n"},
		"another variable":  {"      value: \"50\"\n", "      value: \"50\"\n    - {name: A, value: b}\n"},
		"reordered volumes": {"", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newCustomizedFleet(t, "1.37")
			files := f.installed("cp-1")
			pod, err := edit.DecodeFields([]byte(replaceOnce(t, string(f.render("cp-1").Of("kube-apiserver.yaml").Data), change[0], change[1])))
			if err != nil {
				t.Fatal(err)
			}
			if change[0] == "" {
				slices.Reverse(asList(asMap(pod["spec"])["volumes"]))
			}
			files["kube-apiserver.yaml"] = written(t, pod)
			f.adopt("cp-1", files)
			f.write("overlays/cp-1/policy.yaml", "rules: [new]\n")
			f.replace(cp1Kustomization, "GOGC=50", "GOGC=60")
			f.replace(cp1Kustomization, "config=none", "config=new")
			server := f.render("cp-1").Of("kube-apiserver.yaml")
			if got := slices.Sorted(slices.Values(contents(*server))); !slices.Equal(got, []string{"config=new", "policy.yaml=rules: [new]\n"}) {
				t.Errorf("the Pod mounts %q", got)
			}
			if env := server.Pod.Spec.Containers[0].Env; env[0].Value != "60" {
				t.Errorf("the Pod has %v", env)
			}
		})
	}
}

func TestAdd_NeverWritesPrivatePaths(t *testing.T) {
	f := newCustomizedFleet(t, "1.37")
	files := f.installed("cp-1")
	f.write("overlays/cp-1/policy.yaml", "rules: [new]\n")
	before := f.files()

	t.Run("a Pod from an earlier commit stays as the repository has it", func(t *testing.T) {
		r := f.adopt("cp-1", files)
		if !slices.Equal(r.PendingPods, []string{"kube-system/kube-apiserver"}) || !maps.Equal(before, f.files()) {
			t.Errorf("pending %v, files %v", r.PendingPods, f.files())
		}
	})
	t.Run("an edited Pod from an earlier commit is refused", func(t *testing.T) {
		edited := maps.Clone(files)
		edited["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], "v1.37.2", "v1.37.3")
		f.wantRefusal("cp-1", edited, `mounts volume "audit" from a ConfigMap or Secret`)
	})
	t.Run("a new node is refused", func(t *testing.T) {
		f.wantRefusal("cp-2", renameNode(files, "cp-1", "cp-2"), `mounts volume "audit"`)
	})
	t.Run("a new repository is refused", func(t *testing.T) {
		_, running := pods(t, "cp-1", files)
		if _, err := importOne(t.Context(), nil, "cp-1", running); err == nil || !strings.Contains(err.Error(), "--leave-out kube-apiserver.yaml") {
			t.Errorf("error %v", err)
		}
	})
}

func TestAdd_RefusesToDetachVariable(t *testing.T) {
	f := newCustomizedFleet(t, "1.37")
	files := f.installed("cp-1")
	files["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], `value: "50"`, `value: "70"`)
	f.wantRefusal("cp-1", files, "variable GOGC differs from the ConfigMap")
}

func TestAdd_ExplainsFieldsThatOverridePatches(t *testing.T) {
	f := newOverlayFleet(t, "1.36", "images: [{name: registry.k8s.io/kube-apiserver, newTag: v1.36.4}]\n")
	f.wantRefusal("cp-1", kubeadmFiles(t, "1.37", "cp-1"), cp1Kustomization+" line 3: images: kustomize applies this after all patches")
	f.replace(cp1Kustomization, "v1.36.4", "v1.37.2")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
}

func TestAdd_UndoesARemovalWithoutATarget(t *testing.T) {
	const removal = "{apiVersion: v1, kind: Pod, metadata: {namespace: kube-system, name: etcd}, $patch: delete}"
	f := newOverlayFleet(t, "1.37", "patches:\n- patch: '"+removal+"'\n")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	f.wantNoOverlays()
}
