package repocmd

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/join"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
)

const (
	joinKubeadmManifests = "../../repo/scaffold/testdata/kubeadm/1.37/"
	joinProjectRoot      = "../../../../../"
	joinSOPSTestdata     = joinProjectRoot + "internal/sops/testdata/"
)

// joinFixture is a new node, and a repository with kubeadm's manifests for cp-3, encryption at rest and an audit policy.
type joinFixture struct {
	*gittest.Repo
	options prepareJoinOptions
	root    string
}

func newJoinFixture(t *testing.T) *joinFixture {
	t.Helper()
	f := &joinFixture{Repo: gittest.New(t), root: t.TempDir()}
	for dir, source := range map[string]string{
		"pods":       joinKubeadmManifests + "cp-3",
		"audit":      joinProjectRoot + "examples/configmaps/audit",
		"encryption": joinProjectRoot + "examples/secrets/encryption-at-rest",
	} {
		if err := os.CopyFS(filepath.Join(f.Dir, dir), os.DirFS(source)); err != nil {
			t.Fatal(err)
		}
	}
	f.Write("encryption/encryption.sops.yaml", readJoinFile(t, joinSOPSTestdata+"encrypted/encryption.yaml"))
	f.Write("pods/kustomization.yaml", "resources: [etcd.yaml, kube-apiserver.yaml, kube-controller-manager.yaml, kube-scheduler.yaml]\ncomponents: [../audit, ../encryption]\n")
	f.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: pods\n  nodeSelector: {matchLabels: {"+join.RoleLabel+": \"\"}}\n")
	f.options = prepareJoinOptions{
		identityFiles: []string{copyJoinKey(t, "age.txt")},
		patchDir:      filepath.Join(f.root, "patches"),
		manifestDir:   t.TempDir(),
		volumeDir:     filepath.Join(f.root, "volumes"),
	}
	f.options.node.Name = "cp-3"
	if err := f.options.complete(); err != nil {
		t.Fatal(err)
	}
	return f
}

func readJoinFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Clean(path))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeJoinFile(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func copyJoinKey(t *testing.T, name string) string {
	t.Helper()
	return writeJoinFile(t, filepath.Join(t.TempDir(), name), readJoinFile(t, joinSOPSTestdata+"keys/"+name))
}

func (f *joinFixture) prepare(t *testing.T) JoinPreparation {
	t.Helper()
	result, err := f.options.run(t.Context(), f.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestPrepareJoin_PatchesTurnKubeadmsPodsIntoThoseInGit(t *testing.T) {
	f := newJoinFixture(t)
	f.Edit("pods/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - \"--note=a\\n---\\n\\u0085<b>\"\n")
	result := f.prepare(t)
	if len(result.Pods) != len(kubeadmPods) || len(result.Warnings) > 0 {
		t.Errorf("got %+v, want all Pods and no warnings", result)
	}
	desired, err := agent.RenderManifests(t.Context(), os.DirFS(f.Dir), f.options.node)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range desired {
		// The manifests of another node differ in their annotations as well as their flags.
		generated, podErr := yaml.YAMLToJSON([]byte(readJoinFile(t, joinKubeadmManifests+"cp-1/"+want.File)))
		operations, yamlErr := yaml.YAMLToJSON([]byte(readJoinFile(t, filepath.Join(result.Patches, want.Name+"-perch+json.yaml"))))
		patch, patchErr := jsonpatch.DecodePatch(operations)
		patched, applyErr := patch.Apply(generated)
		got, parseErr := render.Parse(want.File, patched)
		if err := errors.Join(podErr, yamlErr, patchErr, applyErr, parseErr); err != nil {
			t.Fatal(err)
		}
		if got.Digest != want.Digest {
			t.Errorf("got patched Pod\n%s\nwant\n%s", got.Content(), want.Content())
		}
	}
}

func TestPrepareJoin_WritesVolumes(t *testing.T) {
	f := newJoinFixture(t)
	result := f.prepare(t)
	for name, source := range map[string]string{
		"config.yaml": joinSOPSTestdata + "plain/encryption.yaml",
		"policy.yaml": joinProjectRoot + "examples/configmaps/audit/policy.yaml",
	} {
		paths, err := filepath.Glob(filepath.Join(f.options.volumeDir, "*", name))
		if err != nil || len(paths) != 1 || !slices.Contains(result.Volumes, filepath.Dir(paths[0])) {
			t.Fatalf("got %q, %v for %s, want one file in %q", paths, err, name, result.Volumes)
		}
		if got := readJoinFile(t, paths[0]); got != readJoinFile(t, source) {
			t.Errorf("%s contains\n%s", name, got)
		}
	}
}

func TestPrepareJoin_RefusesWithoutWriting(t *testing.T) {
	const members = "    - --initial-cluster="
	for name, test := range map[string]struct {
		arrange func(*testing.T, *joinFixture)
		want    string
	}{
		"etcd has the manifest of the first node": {
			func(t *testing.T, f *joinFixture) {
				f.Write("pods/etcd.yaml", readJoinFile(t, joinKubeadmManifests+"cp-1/etcd.yaml"))
			}, "would bootstrap a new cluster"},
		"etcd lists only itself": {
			func(_ *testing.T, f *joinFixture) {
				f.Edit("pods/etcd.yaml", members, members+"cp-3=https://192.0.2.13:2380 # ")
			}, "list all current members"},
		"etcd does not list itself": {
			func(_ *testing.T, f *joinFixture) {
				f.Edit("pods/etcd.yaml", members, members+"cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380 # ")
			}, `the new member "cp-3"`},
		"the key is not a recipient": {
			func(t *testing.T, f *joinFixture) { f.options.identityFiles = []string{copyJoinKey(t, "other.txt")} },
			"cannot decrypt a Secret that Pod kube-system/kube-apiserver mounts"},
		"the key is missing": {
			func(_ *testing.T, f *joinFixture) {
				f.options.identityFiles = []string{filepath.Join(f.root, "missing.txt")}
			},
			"missing.txt"},
		"the node has no API server in Git": {
			func(_ *testing.T, f *joinFixture) { f.Write("pods/kustomization.yaml", "resources: [etcd.yaml]\n") },
			"no Pod kube-system/kube-apiserver for node cp-3"},
		"the node has already joined": {
			func(t *testing.T, f *joinFixture) {
				writeJoinFile(t, filepath.Join(f.options.manifestDir, "kube-apiserver.yaml"), "")
			}, "already a control-plane node"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newJoinFixture(t)
			test.arrange(t, f)
			_, err := f.options.run(t.Context(), f.Dir)
			gittest.AssertErrorContains(t, err, test.want, "nothing was written")
			if written, err := os.ReadDir(f.root); err != nil || len(written) > 0 {
				t.Errorf("got files %v, %v, want none", written, err)
			}
		})
	}
}

func TestPrepareJoin_TakesVariablesFromGitAndFlags(t *testing.T) {
	f := newJoinFixture(t)
	f.Edit("pods/kustomization.yaml", "components: [../audit, ../encryption]\n", "") // The command would write their volumes to /etc.
	f.Edit("pods/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --note=${node.zone}/${node.racks}\n")
	f.Edit("perch.yaml", "overlays:", "nodes: [{name: cp-3, vars: {zone: a}}]\noverlays:")
	if _, err := os.Stat(filepath.Join(joinManifestDir, "kube-apiserver.yaml")); err == nil {
		t.Skip("the command refuses to run on a control-plane node")
	}
	cmd := NewPrepareJoin(&cli.Options{})
	cmd.SetOut(io.Discard)
	cmd.SetArgs([]string{f.Dir, "--node=cp-3", "--var=racks=1,2", "--patches", f.options.patchDir})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if patch := readJoinFile(t, filepath.Join(f.options.patchDir, "kube-scheduler-perch+json.yaml")); !strings.Contains(patch, "--note=a/1,2") {
		t.Errorf("the variables are missing from\n%s", patch)
	}
}

func TestPrepareJoin_ReplacesOnlyItsOwnPatches(t *testing.T) {
	f := newJoinFixture(t)
	f.prepare(t)
	own := writeJoinFile(t, filepath.Join(f.options.patchDir, "kubeletconfiguration.yaml"), "maxPods: 50\n")
	f.Edit("pods/kustomization.yaml", "etcd.yaml, ", "")
	if result := f.prepare(t); len(result.Warnings) > 0 {
		t.Errorf("got warnings %q for an external etcd", result.Warnings)
	}
	if _, err := os.Stat(filepath.Join(f.options.patchDir, "etcd-perch+json.yaml")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the outdated patch was kept: %v", err)
	}
	if got := readJoinFile(t, own); got != "maxPods: 50\n" {
		t.Errorf("the operator's patch contains %q", got)
	}
}

func TestPrepareJoin_WarnsAboutPodsThatWillNotMatchGit(t *testing.T) {
	f := newJoinFixture(t)
	f.Edit("pods/kustomization.yaml", ", kube-scheduler.yaml", "")
	f.Edit("pods/etcd.yaml", "cpu: 100m", "cpu: 0.1")
	var out strings.Builder
	if err := f.prepare(t).printText(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Warning: kubeadm normalizes Pod kube-system/etcd", "Warning: the repository has no Pod kube-system/kube-scheduler"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing from\n%s", want, &out)
		}
	}
}
