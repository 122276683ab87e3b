package scaffold

import (
	"maps"
	"os"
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

// customize gives cp-1 generators, a patch with the name that init would choose, a Pod, a stand-in and an unused file.
func (f testFleet) customize() {
	f.extend("perch.yaml", "allowPlainSecrets: true\n")
	f.replace(cp1Kustomization, "- values.yaml\n", "- values.yaml\n- standin.yaml # for outages\n- vip.yaml\n")
	f.extend(cp1Kustomization, generators)
	f.write("overlays/cp-1/kube-apiserver-patch.yaml", userPatch)
	f.write("overlays/cp-1/policy.yaml", "rules: []\n")
	f.write("overlays/cp-1/standin.yaml", standInPod)
	f.write("overlays/cp-1/vip.yaml", "# Ours.\n"+kubeVIP)
	f.write("overlays/cp-1/notes.yaml", "todo: nothing\n")
}

func TestAdd_ChangesNothingForUnchangedNode(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
	f.customize()
	before := filesOf(t, f.directory)
	r := f.adopt("cp-1", f.installed("cp-1"))
	if !maps.Equal(before, filesOf(t, f.directory)) || !reflect.DeepEqual(r.Omissions, Omissions{}) || len(r.PodsToStart) > 0 {
		t.Errorf("omissions %+v, starts %v, files %v", r.Omissions, r.PodsToStart, filesOf(t, f.directory))
	}
}

func TestAdd_KeepsUserFilesAfterUpgradeOnNewDisk(t *testing.T) {
	for name, newline := range map[string]string{"LF": "\n", "CRLF": "\r\n"} {
		t.Run(name, func(t *testing.T) {
			f := newLegacyFleet(t, "1.36", "cp-1")
			f.customize()
			f.replace("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n\n    # For the incident.\n    - --v=4\n")
			for file, text := range filesOf(t, f.directory) {
				f.write(file, strings.ReplaceAll(text, "\n", newline))
			}
			before := filesOf(t, f.directory)
			r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
			images := strings.NewReplacer("v1.36.3", "v1.37.2", "3.6.8-0", "3.7.0-0")
			for file, text := range before {
				if got := f.read(file); got != images.Replace(text) && (file != cp1Kustomization || !strings.HasPrefix(got, text)) {
					t.Errorf("%s is now\n%s", file, got)
				}
			}
			want := Omissions{
				LostFlags:       []string{"kube-apiserver --audit-policy-file", "kube-apiserver --encryption-provider-config", "kube-scheduler --v"},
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

func TestAdd_OmissionsPatchCanBeDeleted(t *testing.T) {
	f := newLegacyFleet(t, "1.36", nodes()...)
	f.customize()
	want := strings.ReplaceAll(string(f.render("cp-1").Of("kube-apiserver.yaml").Data), "v1.36.3", "v1.37.2")
	r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	if r.BaseUpgraded || !slices.Equal(r.OmissionPatches, []string{"overlays/cp-1/kube-apiserver-omissions-patch.yaml"}) {
		t.Fatalf("moved %v, patches %v", r.BaseUpgraded, r.OmissionPatches)
	}
	f.replace(cp1Kustomization, "- path: kube-apiserver-omissions-patch.yaml\n  target: {kind: Pod, namespace: kube-system, name: kube-apiserver}\n", "")
	if got := string(f.render("cp-1").Of("kube-apiserver.yaml").Data); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	t.Run("and the upgrade of other nodes keeps the overlay", func(t *testing.T) {
		digest := f.render("cp-1").Digest()
		if r := f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2")); !r.BaseUpgraded || f.render("cp-1").Digest() != digest {
			t.Errorf("moved %v; cp-1 has %v", r.BaseUpgraded, f.render("cp-1"))
		}
		if got := f.read(cp1Kustomization); !strings.HasSuffix(got, generators) || f.read("overlays/cp-1/kube-apiserver-patch.yaml") != userPatch {
			t.Errorf("the kustomization is\n%s", got)
		}
	})
}

func TestAdd_KeepsReferences(t *testing.T) {
	for name, change := range map[string][2]string{
		"another flag":      {"    - kube-apiserver\n", "    - kube-apiserver\n    - --v=3\n"},
		"another variable":  {"      value: \"50\"\n", "      value: \"50\"\n    - {name: A, value: b}\n"},
		"reordered volumes": {"", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLegacyFleet(t, "1.37", "cp-1", "cp-2")
			f.customize()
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
	f := newLegacyFleet(t, "1.37", "cp-1")
	f.customize()
	files := f.installed("cp-1")
	f.write("overlays/cp-1/policy.yaml", "rules: [new]\n")
	before := filesOf(t, f.directory)

	t.Run("a Pod from an earlier commit stays as the repository has it", func(t *testing.T) {
		r := f.adopt("cp-1", files)
		if !slices.Equal(r.PendingPods, []string{"kube-system/kube-apiserver"}) || !maps.Equal(before, filesOf(t, f.directory)) {
			t.Errorf("pending %v, files %v", r.PendingPods, filesOf(t, f.directory))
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
	f := newLegacyFleet(t, "1.37", "cp-1")
	f.customize()
	files := f.installed("cp-1")
	files["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], `value: "50"`, `value: "70"`)
	f.wantRefusal("cp-1", files, "variable GOGC differs from the ConfigMap")
}

func TestAdd_NamesOmissionsOfNewNode(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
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
	if err := CheckBase(os.DirFS(f.directory)); err != nil {
		t.Errorf("base with a JSON patch: %v", err)
	}
	if !reflect.DeepEqual(r.Omissions, want) || f.render("cp-2").Of("dns-standin.yaml") == nil {
		t.Errorf("omissions %+v; the node has %v", r.Omissions, f.render("cp-2"))
	}
}

func TestAdd_ReplacesOnlyGeneratedPatches(t *testing.T) {
	const file = "overlays/cp-2/etcd-patch.yaml"
	const appended = "- op: add\n  path: /spec/containers/0/command/-\n  value: --logger=zap\n"
	const tested = "- op: test\n  path: /spec/hostname\n  value: null\n- op: add\n  path: /spec/hostname\n  value: etcd\n"
	for name, test := range map[string]struct {
		header, addition string
		isKept           bool
	}{
		"of this release":                   {},
		"of the first release":              {header: firstPatchHeader},
		"of the second release":             {header: secondPatchHeader},
		"with a comment":                    {addition: "# Keep this.\n", isKept: true},
		"with a tested change":              {addition: tested, isKept: true},
		"of an earlier release, and edited": {header: secondPatchHeader, addition: appended, isKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLegacyFleet(t, "1.36", "cp-1", "cp-2")
			text := f.read(file) + test.addition
			if test.header != "" {
				text = test.header + text[strings.Index(text, "- op:"):]
			}
			f.write(file, text)
			f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2"))
			hasSecondPatch := f.read("overlays/cp-2/etcd-2-patch.yaml") != ""
			if isKept := f.read(file) == text; isKept != test.isKept || hasSecondPatch != test.isKept {
				t.Errorf("kept %v, second patch %v:\n%s", isKept, hasSecondPatch, f.read(file))
			}
		})
	}
}

func TestAdd_KeepsPatchThatUserPatchDependsOn(t *testing.T) {
	f := newLegacyFleet(t, "1.36", "cp-1", "cp-2")
	f.extend("overlays/cp-2/kustomization.yaml", "- target: {name: etcd}\n  patch: '- {op: test, path: /spec/containers/0/command/8, value: --initial-cluster-state=existing}'\n")
	before := f.read("overlays/cp-2/kustomization.yaml")
	f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2"))
	if got := f.read("overlays/cp-2/kustomization.yaml"); !strings.HasPrefix(got, before) {
		t.Errorf("the kustomization is\n%s", got)
	}
}

func TestAdd_KeepsCommentsOfEditedFiles(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1", "cp-2")
	f.replace("overlays/cp-2/values.yaml", "  address: 192.0.2.12\n", "\n  # Rack 4.\n  address: 192.0.2.12 # static\n  ours: kept\n")
	f.replace("overlays/cp-2/kustomization.yaml", "- path: etcd-patch.yaml\n", "# Joined second.\n- path: etcd-patch.yaml # by kubeadm\n")
	values := f.read("overlays/cp-2/values.yaml")
	files := kubeadmFiles(t, "1.37", "cp-2")
	for name, text := range files {
		files[name] = strings.NewReplacer("192.0.2.12", "192.0.2.22", "    - --initial-cluster-state=existing\n", "").Replace(text)
	}
	f.adopt("cp-2", files)
	if got := f.read("overlays/cp-2/values.yaml"); got != strings.ReplaceAll(values, "192.0.2.12", "192.0.2.22") {
		t.Errorf("the values are\n%s", got)
	}
	got := f.read("overlays/cp-2/kustomization.yaml")
	if !strings.Contains(got, "# Joined second.\n") || !strings.Contains(got, "# by kubeadm\n") || strings.Contains(got, "patch") {
		t.Errorf("the kustomization is\n%s", got)
	}
}

func TestAdd_ExcludesAndIncludesComponent(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
	before := filesOf(t, f.directory)
	files := kubeadmFiles(t, "1.37", "cp-1")
	delete(files, "etcd.yaml")
	if r := f.adopt("cp-1", files); !slices.Equal(r.AbsentPods, []string{"kube-system/etcd"}) || f.render("cp-1").Of("etcd.yaml") != nil {
		t.Errorf("absent %v; the node has %v", r.AbsentPods, f.render("cp-1"))
	}
	if f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !maps.Equal(before, filesOf(t, f.directory)) {
		t.Errorf("the kustomization is\n%s", f.read(cp1Kustomization))
	}
	f.extend(cp1Kustomization, "patches:\n- patch: '{apiVersion: v1, kind: Pod, metadata: {namespace: kube-system, name: etcd}, $patch: delete}'\n")
	if f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !maps.Equal(before, filesOf(t, f.directory)) {
		t.Errorf("with the first release's entry, the kustomization is\n%s", f.read(cp1Kustomization))
	}
}

func TestAdd_ExplainsFieldsThatOverridePatches(t *testing.T) {
	f := newLegacyFleet(t, "1.36", "cp-1")
	f.extend(cp1Kustomization, "images: [{name: registry.k8s.io/kube-apiserver, newTag: v1.36.4}]\n")
	f.wantRefusal("cp-1", kubeadmFiles(t, "1.37", "cp-1"), cp1Kustomization+" line 8: images: kustomize applies this after all patches")
	f.replace(cp1Kustomization, "v1.36.4", "v1.37.2")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
}

func TestAdd_MovesKubeadmChangesIntoBase(t *testing.T) {
	f := newLegacyFleet(t, "1.35", "cp-1")
	files := kubeadmFiles(t, "1.36", "cp-1")
	files["kube-scheduler.yaml"] = replaceOnce(t, files["kube-scheduler.yaml"], "    - --leader-elect=true\n", "    - --leader-elect=true\n    - --new=1\n")
	if r := f.adopt("cp-1", files); !r.BaseUpgraded || len(r.PatchedPods) > 0 || !slices.Equal(r.LostVolumes, []string{"kube-controller-manager flexvolume-dir"}) {
		t.Errorf("moved %v, patched %v, omissions %+v", r.BaseUpgraded, r.PatchedPods, r.Omissions)
	}
}

func TestAdd_KeepsImageRepositoryOfBase(t *testing.T) {
	f := newLegacyFleet(t, "1.36", "cp-1")
	f.replace("base/etcd.yaml", "registry.k8s.io/", "mirror.example.com:5000/")
	before := f.read("base/etcd.yaml")
	if r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !r.BaseUpgraded || f.read("base/etcd.yaml") != before {
		t.Errorf("moved %v; base has\n%s", r.BaseUpgraded, f.read("base/etcd.yaml"))
	}
}

func TestOmittedForKubeadm_NamesFlagsAndVolumes(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
	if got := ListKubeadmOmissions("cp-1", f.render("cp-1")); len(got) > 0 {
		t.Errorf("kubeadm's own manifests have %q", got)
	}
	f.customize()
	f.replace("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --master=https://192.0.2.11:6443\n")
	want := []string{
		"kube-apiserver --audit-policy-file: refers to a file from a ConfigMap or Secret",
		"kube-apiserver --encryption-provider-config: refers to a file from a ConfigMap or Secret",
		"kube-apiserver volume audit: is a ConfigMap or Secret",
		"kube-apiserver volume encryption: is a ConfigMap or Secret",
		"kube-scheduler --master: contains this node's name or address",
	}
	if got := ListKubeadmOmissions("cp-1", f.render("cp-1")); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
