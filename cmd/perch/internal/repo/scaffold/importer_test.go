package scaffold

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

const (
	serverFile    = "base/kube-apiserver.yaml"
	serverCommand = "    - kube-apiserver\n"
	serverImage   = "    image: registry.k8s.io/kube-apiserver"
)

func (f testFleet) files() map[string]string { return filesOf(f.T, f.directory) }

func (f testFleet) command(node, file string) []string {
	return f.render(node).Of(file).Pod.Spec.Containers[0].Command
}

func (f testFleet) wantNoOverlays() {
	f.Helper()
	if _, err := os.Stat(filepath.Join(f.directory, overlaysDir)); err == nil {
		f.Errorf("the repository has overlays: %v", slices.Sorted(maps.Keys(f.files())))
	}
}

func (f testFleet) wantText(name string, parts ...string) {
	f.Helper()
	for _, part := range parts {
		if text := f.read(name); !strings.Contains(text, part) {
			f.Errorf("%s lacks %q:\n%s", name, part, text)
		}
	}
}

// editedKubeadmFiles returns kubeadm's manifests with one replacement in the API server's.
func editedKubeadmFiles(t *testing.T, version, node, old, next string) map[string]string {
	t.Helper()
	files := kubeadmFiles(t, version, node)
	files["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], old, next)
	return files
}

// renameNode returns the files of one node as kubeadm would write them for another name.
func renameNode(files map[string]string, old, next string) map[string]string {
	renamed := map[string]string{}
	for name, text := range files {
		renamed[name] = strings.ReplaceAll(text, old, next)
	}
	return renamed
}

func TestImport_JoinedNodeMayComeFirst(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-2", "cp-1")
	f.wantNoOverlays()
	if golden := filesOf(t, "testdata/golden/1.37"); f.read("base/etcd.yaml") != golden["base/etcd.yaml"] {
		t.Errorf("base/etcd.yaml depends on the order of the nodes:\n%s", f.read("base/etcd.yaml"))
	}
}

func TestImport_SeveralNodesAtOnce(t *testing.T) {
	importAll := func(existing fs.FS, dir, version string) []Repository {
		t.Helper()
		var all []Node
		for _, node := range nodes() {
			all = append(all, Node{Node: nodeselect.Node{Name: node}, Manifests: manifestsIn(t, filepath.Join("testdata/kubeadm", version, node), node)})
		}
		results, err := Import(t.Context(), existing, all)
		if err != nil {
			t.Fatal(err)
		}
		if err := results[0].Write(dir); err != nil {
			t.Fatal(err)
		}
		return results
	}
	dir := filepath.Join(t.TempDir(), "fleet")
	importAll(nil, dir, "1.35")
	// The first node of this upgrade gets variables and an overlay, which the last one makes unnecessary.
	if first := importAll(os.DirFS(dir), dir, "1.37")[0]; first.Overlay != baseDir || len(first.PatchedPods)+len(first.NewVariables) > 0 {
		t.Errorf("cp-1 uses %s, with patches for %v and new variables %v", first.Overlay, first.PatchedPods, first.NewVariables)
	}
	wantSameFiles(t, filesOf(t, dir), filesOf(t, "testdata/golden/1.37"))
}

func TestImport_UpgradeLeavesOnlyNewVersions(t *testing.T) {
	for name, newline := range map[string]string{"LF": "\n", "CRLF": "\r\n"} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet(t, "1.36", "cp-1", "cp-2")
			f.replace(serverFile, serverImage+":v1.36.3\n", "\n    # Read the changelog first.\n"+serverImage+":v1.36.3   # pinned\n")
			f.replace("perch.yaml", "- name: cp-2\n", "\n# Rack 4.\n- name: cp-2   # joined second\n")
			f.replace("perch.yaml", "ip: 192.0.2.12\n", "ip: 192.0.2.12 # static\n    unused: kept\n")
			f.extend("perch.yaml", "\n# The end.\n")
			for file, text := range f.files() {
				f.write(file, strings.ReplaceAll(text, "\n", newline))
			}
			want := f.files()
			for file, text := range want {
				want[file] = strings.NewReplacer("v1.36.3", "v1.37.2", "3.6.8-0", "3.7.0-0").Replace(text)
			}

			r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
			if !r.IsUpdate || r.BaseUpgraded || len(r.NewVariables) != 4 || len(r.ReplacingVariables) > 0 {
				t.Errorf("update %v, upgraded %v, new variables %v, replacing %v", r.IsUpdate, r.BaseUpgraded, r.NewVariables, r.ReplacingVariables)
			}
			f.wantNoOverlays()
			f.wantText(serverFile, serverImage+":${node.kubeApiserverImage} # pinned")
			if r := f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2")); !r.BaseUpgraded {
				t.Error("the base was not upgraded after the last node")
			}
			// The spacing before the comment of an edited line is not preserved.
			want[serverFile] = strings.Replace(want[serverFile], "   # pinned", " # pinned", 1)
			wantSameFiles(t, f.files(), want)

			f.adopt("cp-2", f.installed("cp-2"))
			wantSameFiles(t, f.files(), want)
		})
	}
}

func TestImport_RecordsValuesThatKubeadmDrops(t *testing.T) {
	f := newTestFleet(t, "1.36", "cp-1", "cp-2")
	f.replace(serverFile, serverCommand, serverCommand+"    - --event-ttl=2h # for the audit\n")
	f.replace(serverFile, "=NodeRestriction\n", "=NodeRestriction,AlwaysPullImages\n")
	want := Omissions{LostFlags: []string{"kube-apiserver --event-ttl"}, ChangedFlags: []string{"kube-apiserver --enable-admission-plugins"}}
	for _, node := range []string{"cp-1", "cp-2", "cp-2"} {
		r := f.adopt(node, kubeadmFiles(t, "1.37", node))
		if !reflect.DeepEqual(r.Omissions, want) || !slices.Equal(r.ReplacingVariables, []string{"kubeApiserverEnableAdmissionPlugins", "kubeApiserverEventTtl"}) {
			t.Errorf("%s: omissions %+v, replacing %v", node, r.Omissions, r.ReplacingVariables)
		}
	}
	f.wantNoOverlays()
	f.wantText(serverFile, "- ${node.kubeApiserverEventTtl} # for the audit\n")
	f.wantText("perch.yaml", "kubeApiserverEnableAdmissionPlugins: NodeRestriction # replaces: NodeRestriction,AlwaysPullImages\n")

	t.Run("the value in the comment restores the flag", func(t *testing.T) {
		f.replace("perch.yaml", `kubeApiserverEventTtl: "" # replaces: --event-ttl=2h`, "kubeApiserverEventTtl: --event-ttl=2h")
		if command := f.command("cp-1", "kube-apiserver.yaml"); command[1] != "--event-ttl=2h" {
			t.Errorf("cp-1 runs %v", command)
		}
	})
	t.Run("the flag returns to the base once every node runs it again", func(t *testing.T) {
		f.adopt("cp-2", editedKubeadmFiles(t, "1.37", "cp-2", serverCommand, serverCommand+"    - --event-ttl=2h\n"))
		f.wantText(serverFile, "- --event-ttl=2h # for the audit\n")
		if text := f.read("perch.yaml"); strings.Contains(text, "2h") {
			t.Errorf("the fleet file still has the flag:\n%s", text)
		}
	})
}

// kubeadm sorts the flags from its ClusterConfiguration, wherever a person has put them in the base.
func TestImport_FollowsFlagThatKubeadmMoves(t *testing.T) {
	const flag = "    - --event-ttl=2h\n"
	const sortedBefore = "    - --kubelet-client-certificate="
	f := newTestFleet(t, "1.37", "cp-1", "cp-2")
	want := f.files()
	want[serverFile] = replaceOnce(t, want[serverFile], sortedBefore, flag+sortedBefore)
	f.replace(serverFile, serverImage, flag+serverImage)
	for _, node := range []string{"cp-1", "cp-2"} {
		if r := f.adopt(node, editedKubeadmFiles(t, "1.37", node, sortedBefore, flag+sortedBefore)); !reflect.DeepEqual(r.Omissions, Omissions{}) {
			t.Errorf("%s: omissions %+v", node, r.Omissions)
		}
		f.wantNoOverlays()
	}
	wantSameFiles(t, f.files(), want)
}

func TestImport_UpdatesAddress(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1", "cp-2")
	f.replace("perch.yaml", "ip: 192.0.2.12\n", "ip: 192.0.2.12 # static\n")
	want := f.files()
	want["perch.yaml"] = strings.ReplaceAll(want["perch.yaml"], "192.0.2.12", "192.0.2.22")
	want[gracefulFile] = strings.ReplaceAll(want[gracefulFile], "192.0.2.12", "192.0.2.22")
	files := kubeadmFiles(t, "1.37", "cp-2")
	for name, text := range files {
		files[name] = strings.ReplaceAll(text, "192.0.2.12", "192.0.2.22")
	}
	f.adopt("cp-2", files)
	wantSameFiles(t, f.files(), want)
}

func TestImport_RemovesComponentItemsWithOnePatch(t *testing.T) {
	f := newTestFleet(t, "1.36", "cp-1", "cp-2")
	f.extend("perch.yaml", "allowPlainSecrets: true\n")
	f.write("base/policy.yaml", "rules: []\n")
	f.write("base/kube-apiserver-patch.yaml", userPatch)
	f.extend(baseFile, generators)
	before := f.files()
	want := strings.ReplaceAll(string(f.render("cp-1").Of("kube-apiserver.yaml").Data), "v1.36.3", "v1.37.2")

	const omissions = "overlays/cp-1/kube-apiserver-omissions-patch.yaml"
	r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	if !slices.Equal(r.OmissionPatches, []string{omissions}) || len(r.LostFlags) != 2 || len(r.LostVolumes) != 2 || len(r.LostVariables) != 1 {
		t.Fatalf("patches %v, omissions %+v", r.OmissionPatches, r.Omissions)
	}
	for _, name := range []string{baseFile, "base/kube-apiserver-patch.yaml"} {
		if f.read(name) != before[name] {
			t.Errorf("%s was edited:\n%s", name, f.read(name))
		}
	}
	t.Run("a flag in the base still reaches the node", func(t *testing.T) {
		original := f.read(serverFile)
		defer f.write(serverFile, original)
		f.replace(serverFile, serverCommand, serverCommand+"    - --first=1\n")
		f.replace(serverFile, serverImage, "    - --last=1\n"+serverImage)
		if command := f.command("cp-1", "kube-apiserver.yaml"); command[1] != "--first=1" || command[len(command)-1] != "--last=1" {
			t.Errorf("cp-1 runs %v", command)
		}
	})
	t.Run("deleting the patch restores everything", func(t *testing.T) {
		f.replace(cp1Kustomization, "- path: "+path.Base(omissions)+"\n  target: {kind: Pod, namespace: kube-system, name: kube-apiserver}\n", "")
		if got := string(f.render("cp-1").Of("kube-apiserver.yaml").Data); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

func TestImport_PatchesVolumesByName(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	files := editedKubeadmFiles(t, "1.37", "cp-2", "status: {}", "  - {name: scratch, emptyDir: {}}\nstatus: {}")
	files["kube-apiserver.yaml"] = replaceOnce(t, files["kube-apiserver.yaml"], "    volumeMounts:\n", "    volumeMounts:\n    - {name: scratch, mountPath: /scratch}\n")
	if r := f.adopt("cp-2", files); r.Overlay != "overlays/cp-2" || !slices.Equal(r.PatchedPods, []string{"kube-system/kube-apiserver"}) {
		t.Errorf("cp-2 uses %s, with patches for %v", r.Overlay, r.PatchedPods)
	}
	if patch := f.read("overlays/cp-2/kube-apiserver-patch.yaml"); strings.Contains(patch, "op:") || strings.Contains(patch, "command") {
		t.Errorf("the patch is\n%s", patch)
	}

	t.Run("an overlay with a comment is kept when its patch goes", func(t *testing.T) {
		f.extend("overlays/cp-2/kustomization.yaml", "# Ours.\n")
		f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2"))
		f.wantText("overlays/cp-2/kustomization.yaml", "# Ours.\n")
	})
}

func TestImport_OwnAndAbsentPods(t *testing.T) {
	f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
	first := kubeadmFiles(t, "1.37", "cp-1")
	first["keepalived.yaml"] = keepalived("192.0.2.11")
	first["kube-vip.yaml"] = kubeVIP
	f.adopt("cp-1", first)
	f.wantText("base/keepalived.yaml", "--src ${node.ip}")

	second := kubeadmFiles(t, "1.37", "cp-2")
	second["keepalived.yaml"] = strings.Replace(keepalived("192.0.2.12"), "BACKUP", "MASTER", 1)
	second["a.yaml"] = podWith("    args: [\"${node.literal}\"]\n")
	r := f.adopt("cp-2", second)
	if !slices.Equal(r.OverlayOnlyPods, []string{"kube-system/a"}) || !slices.Equal(r.AbsentPods, []string{"kube-system/kube-vip"}) || len(r.PatchedPods) > 0 {
		t.Errorf("own %v, absent %v, patched %v", r.OverlayOnlyPods, r.AbsentPods, r.PatchedPods)
	}
	if r.Values["keepalivedState"] != "MASTER" {
		t.Errorf("variables %v", r.Values)
	}
	if r := f.adopt("edge-1", map[string]string{"a.yaml": podWith("")}); len(r.AbsentPods) > 0 || len(r.Values) != 1 || len(f.render("edge-1")) != 1 {
		t.Errorf("a node that shares nothing has absent Pods %v and variables %v", r.AbsentPods, r.Values)
	}

	t.Run("a new disk keeps ordinary Pods but starts no control-plane component", func(t *testing.T) {
		before := f.files()
		files := kubeadmFiles(t, "1.37", "cp-1")
		delete(files, "etcd.yaml")
		r := f.adopt("cp-1", files)
		if !slices.Equal(r.AbsentPods, []string{"kube-system/etcd"}) || !slices.Equal(r.PodsToStart, []string{"kube-system/keepalived", "kube-system/kube-vip"}) {
			t.Errorf("absent %v, starts %v", r.AbsentPods, r.PodsToStart)
		}
		if r := f.adopt("cp-1", first); r.Overlay != baseDir || len(f.files()) != len(before) {
			t.Errorf("cp-1 uses %s; the files are %v", r.Overlay, slices.Sorted(maps.Keys(f.files())))
		}
	})
}

func TestImport_KeepsUserOverlay(t *testing.T) {
	f := newCustomizedFleet(t, "1.36")
	before := f.files()
	f.adopt("cp-1", f.installed("cp-1"))
	wantSameFiles(t, f.files(), before)

	r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	for name, text := range before {
		if strings.HasPrefix(name, "overlays/") && !strings.HasPrefix(f.read(name), text) {
			t.Errorf("%s is now\n%s", name, f.read(name))
		}
	}
	if !slices.Equal(r.PodsToStart, []string{"kube-system/kube-vip"}) || len(r.LostFlags) != 2 || f.render("cp-1").Of("dns-standin.yaml") == nil {
		t.Errorf("starts %v, omissions %+v", r.PodsToStart, r.Omissions)
	}
}

// A new item in the base would shift the index that another node's patch tests.
func TestImport_PatchesIfVariableWouldBreakAnotherNode(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	f.replace("perch.yaml", "path: base", "path: overlays/cp-1")
	f.write(cp1Kustomization, "resources: [../../base]\npatches:\n- target: {name: kube-apiserver}\n"+
		"  patch: '- {op: test, path: /spec/containers/0/command/2, value: --allow-privileged=true}'\n")
	before := f.read(serverFile)
	r := f.adopt("cp-2", editedKubeadmFiles(t, "1.37", "cp-2", serverCommand, serverCommand+"    - --v=3\n"))
	if f.read(serverFile) != before || !slices.Equal(r.PatchedPods, []string{"kube-system/kube-apiserver"}) {
		t.Errorf("patched %v; the base has\n%s", r.PatchedPods, f.read(serverFile))
	}
}

func TestImport_BaseSelectedByLabel(t *testing.T) {
	f := newTestFleet(t, "1.36", "cp-1")
	f.replace("perch.yaml", "nodeNames: [cp-1]", "nodeSelector: {}")
	overlays, _, _ := strings.Cut(f.read("perch.yaml"), "\nnodes:")
	if r := f.adopt("cp-2", kubeadmFiles(t, "1.36", "cp-2")); r.IsUpdate || r.Overlay != baseDir || !strings.HasPrefix(f.read("perch.yaml"), overlays) {
		t.Errorf("update %v, overlay %s, fleet file:\n%s", r.IsUpdate, r.Overlay, f.read("perch.yaml"))
	}
	t.Run("an upgrade leaves the version of unlisted nodes to them", func(t *testing.T) {
		if r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1")); !r.HasUnlistedNodes {
			t.Error("the new variables are not reported as needed by unlisted nodes")
		}
		f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2"))
		f.wantText(serverFile, "${node.kubeApiserverImage}")
	})
	t.Run("a difference that needs a patch is refused", func(t *testing.T) {
		files := editedKubeadmFiles(t, "1.37", "cp-3", "failureThreshold: 8", "failureThreshold: 9")
		f.wantRefusal("cp-3", files, "base already defines Pod kube-system/kube-apiserver for this node")
		files = kubeadmFiles(t, "1.37", "cp-3")
		delete(files, "etcd.yaml")
		f.wantRefusal("cp-3", files, "base would start the control-plane Pod kube-system/etcd")
	})
}

func TestImport_UserVariables(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	f.replace(serverFile, serverCommand, serverCommand+"    - --v=${node.verbosity}\n    - ${node.extra}\n")
	f.extend("perch.yaml", "    verbosity: 2\n    extra: \"\"\n")
	before := f.read(serverFile)
	r := f.adopt("cp-2", editedKubeadmFiles(t, "1.37", "cp-2", serverCommand, serverCommand+"    - --v=4\n    - --profiling=false\n"))
	if r.Values["verbosity"] != "4" || r.Values["extra"] != "--profiling=false" || f.read(serverFile) != before {
		t.Errorf("variables %v; the base has\n%s", r.Values, f.read(serverFile))
	}

	t.Run("a new node is reported if it lacks an item that all others have", func(t *testing.T) {
		f.replace("perch.yaml", `extra: ""`, "extra: --profiling=false")
		r := f.adopt("cp-4", editedKubeadmFiles(t, "1.37", "cp-3", serverCommand, serverCommand+"    - --v=4\n"))
		if !slices.Equal(r.LostFlags, []string{"kube-apiserver --profiling"}) || !slices.Equal(r.ReplacingVariables, []string{"extra"}) {
			t.Errorf("lost %v, replacing %v", r.LostFlags, r.ReplacingVariables)
		}
	})
	t.Run("a variable that no manifest reveals must be given", func(t *testing.T) {
		f.extend(baseFile, "patches:\n- target: {name: etcd}\n  patch: '- {op: add, path: /spec/hostname, value: \"${node.zone}\"}'\n")
		f.wantRefusal("cp-3", kubeadmFiles(t, "1.37", "cp-3"), "init cannot read the value of zone from the node's manifests")
	})
}

func TestImport_FlowStyleAndAnchorsInFleetFile(t *testing.T) {
	const header = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeNames: [a, b]}]\n"
	f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
	f.adopt("a", map[string]string{"a.yaml": podWith("    args: [--x=1, --y=2]\n")})
	f.write("base/a.yaml", podWith("    args: [--x=1, \"--y=${node.y}\"]\n"))
	files := map[string]string{"a.yaml": podWith("    args: [\"--y=a, b: #c\"]\n")}

	f.write("perch.yaml", header+"nodes: [{name: a, vars: &shared {\"y\": 2}}, {name: b, vars: *shared}]\n")
	f.wantRefusal("a", files, "perch.yaml line 4: vars: perch cannot edit YAML anchors")

	f.write("perch.yaml", header+"nodes: [{name: a, vars: {\"y\": 2}}, {name: b, vars: {\"y\": 2}}]\n")
	if r := f.adopt("a", files); !slices.Equal(r.ReplacingVariables, []string{"aX", "y"}) {
		t.Errorf("replacing %v:\n%s", r.ReplacingVariables, f.read("perch.yaml"))
	}
}

func TestImport_KeepsTextLiteral(t *testing.T) {
	f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
	for i, node := range []string{"on", "123", "1e3", "null", "1.5", "a"} {
		args, err := json.Marshal([]string{"${HOME}", "$${x}", "${node.name}", "$" + node, node, fmt.Sprint("--script=$${a}\n\t#", i), "", "--last"})
		if err != nil {
			t.Fatal(err)
		}
		f.adopt(node, map[string]string{"a.yaml": podWith("    args: " + string(args) + "\n")})
	}
	f.wantNoOverlays()
}

func TestImport_RecommendsNoValueOfAnotherNode(t *testing.T) {
	withCertificate := func(name string) map[string]string {
		return map[string]string{"a.yaml": podWith("    args: [--cert=/ssl/" + name + ".pem]\n" +
			"  volumes: [{name: ssl, hostPath: {path: /ssl/" + name + "}}]\n")}
	}
	wantNoAdvice := func(t *testing.T, f testFleet, r Repository, want Omissions) {
		t.Helper()
		if !reflect.DeepEqual(r.Omissions, want) || strings.Contains(f.read("perch.yaml"), replacesPrefix) {
			t.Errorf("omissions %+v, want %+v; the fleet file is\n%s", r.Omissions, want, f.read("perch.yaml"))
		}
	}
	t.Run("in a new repository, the first node is no authority", func(t *testing.T) {
		f := newTestFleet(t, "")
		results, err := f.importTogether(map[string]map[string]string{"cp-1": withCertificate("red"), "cp-2": withCertificate("blue")})
		if err != nil {
			t.Fatal(err)
		}
		wantNoAdvice(t, f, results[1], Omissions{})
	})
	t.Run("a value that names the added node is its own", func(t *testing.T) {
		f := newTestFleet(t, "")
		f.adopt("cp-1", withCertificate("node-cp-1"))
		for range 2 {
			wantNoAdvice(t, f, f.adopt("cp-2", withCertificate("node-cp-2")), Omissions{})
		}
	})
	t.Run("a missing flag is reported without the value of another node", func(t *testing.T) {
		f := newTestFleet(t, "")
		f.adopt("cp-1", apiServerFiles("--v=2, --etcd-certfile=/ssl/node-cp-1.pem"))
		wantNoAdvice(t, f, f.adopt("cp-2", apiServerFiles("--v=2")), Omissions{LostFlags: []string{"kube-apiserver --etcd-certfile"}})
	})
	t.Run("an added node that lacks an edit of the base is still reported", func(t *testing.T) {
		f := newTestFleet(t, "")
		f.adopt("cp-1", apiServerFiles("--event-ttl=1h"))
		f.replace("base/a.yaml", "=1h", "=2h")
		if r := f.adopt("cp-2", apiServerFiles("--event-ttl=1h")); len(r.ChangedFlags) != 1 || len(r.ReplacingVariables) != 1 {
			t.Errorf("omissions %+v, replacing %v", r.Omissions, r.ReplacingVariables)
		}
	})
}

func TestImport_TakesNoCommonWordForNodeName(t *testing.T) {
	golden := filesOf(t, "testdata/golden/1.37")
	for _, name := range []string{"kubernetes", "etcd", "server", "ca", "true", "front-proxy-client", "1"} {
		t.Run(name, func(t *testing.T) {
			_, manifests := pods(t, name, renameNode(kubeadmFiles(t, "1.37", "cp-1"), "cp-1", name))
			for _, m := range manifests {
				if got, err := generateBasePod(m, newIdentityVariables(name, manifests)); err != nil || string(got) != golden["base/"+m.File] {
					t.Errorf("error %v, %s is\n%s", err, m.File, got)
				}
			}
		})
	}
	const node = "kubernetes"
	withConfig := func(file string) map[string]string {
		return map[string]string{"a.yaml": podWith("    args: [--config=/etc/kubernetes/" + file + ", --id=kubernetes, '--url=https://kubernetes:1']\n" +
			"    env: [{name: NODE, value: kubernetes}]\n")}
	}
	f := newTestFleet(t, "")
	t.Run("a value that is exactly the name still refers to it", func(t *testing.T) {
		f.adopt(node, withConfig("a"))
		f.wantText("base/a.yaml", "--config=/etc/kubernetes/a", "--id=${node.name}", "https://${node.name}:1", "value: ${node.name}")
	})
	t.Run("an update of the only node keeps the directory", func(t *testing.T) {
		f.adopt(node, withConfig("b"))
		f.replace("perch.yaml", " # replaces: /etc/kubernetes/a", "")
		f.replace("perch.yaml", "/etc/kubernetes/b", `""`)
		f.adopt(node, withConfig("b"))
		f.wantText("base/a.yaml", "--config=/etc/kubernetes/b")
	})
}

func TestImport_NamesDetachedObjects(t *testing.T) {
	f := newTestFleet(t, "")
	pod := func(volume, env string) string {
		return podWith("    volumeMounts: [{name: policy, mountPath: /policy}]\n" + env + "  volumes: [{name: policy, " + volume + "}]\n")
	}
	onHost := map[string]string{"a.yaml": pod("hostPath: {path: /etc/policy}", "")}
	f.adopt("cp-1", onHost)
	f.write("base/a.yaml", pod("configMap: {name: policy}", "    envFrom: [{configMapRef: {name: tuning}}]\n"))
	f.extend(baseFile, "configMapGenerator:\n- {name: policy, namespace: kube-system, literals: [a=1]}\n- {name: tuning, namespace: kube-system, literals: [B=2]}\n")
	if r := f.adopt("cp-1", f.installed("cp-1")); len(r.DetachedObjects) > 0 {
		t.Errorf("an unchanged node has detached %q", r.DetachedObjects)
	}
	// The second import must repeat the warning, because the objects remain detached.
	for range 2 {
		want := []string{"ConfigMap policy in a", "ConfigMap tuning in a"}
		if r := f.adopt("cp-1", onHost); !slices.Equal(r.DetachedObjects, want) {
			t.Errorf("detached %q, want %q", r.DetachedObjects, want)
		}
	}
}
