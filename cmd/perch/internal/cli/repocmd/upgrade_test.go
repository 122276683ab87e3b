package repocmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// upgradeRepo is a clone in which perch upgrade runs.
type upgradeRepo struct {
	*gittest.Repo
	t *testing.T
}

const oneOverlay = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n"

// controlPlanePod returns a manifest in kubeadm's style. Each flag is an item of a block list.
func controlPlanePod(component, tag string, flags ...string) string {
	text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %[1]s, namespace: kube-system}\nspec:\n  containers:\n  - name: %[1]s\n"+
		"    image: registry.k8s.io/%[1]s:%[2]s\n    command:\n    - %[1]s\n", component, tag)
	for _, flag := range flags {
		text += "    - " + flag + "\n"
	}
	return text + "    volumeMounts: [{name: etc, mountPath: /etc/kubernetes}]\n  volumes: [{name: etc, hostPath: {path: /etc/kubernetes}}]\n"
}

// controlPlaneFiles returns a repository with etcd 3.6.8 and Kubernetes 1.36.3, in which overrides replace or add files.
func controlPlaneFiles(overrides map[string]string) map[string]string {
	files := map[string]string{
		"perch.yaml":           oneOverlay,
		"a/kustomization.yaml": "resources: [etcd.yaml, api.yaml, scheduler.yaml]\n",
		"a/etcd.yaml":          controlPlanePod("etcd", "3.6.8-0"),
		"a/api.yaml":           controlPlanePod("kube-apiserver", "v1.36.3", "--v=2"),
		"a/scheduler.yaml":     controlPlanePod("kube-scheduler", "v1.36.3", "--kubeconfig=/etc/kubernetes/scheduler.conf"),
	}
	maps.Copy(files, overrides)
	return files
}

func newUpgradeRepo(t *testing.T, files map[string]string) upgradeRepo {
	t.Helper()
	r := upgradeRepo{Repo: gittest.New(t), t: t}
	for name, content := range files {
		r.Write(name, content)
	}
	r.CommitAll("Start")
	return r
}

func (r upgradeRepo) read(name string) string {
	r.t.Helper()
	data, err := os.ReadFile(filepath.Join(r.Dir, name))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(data)
}

// run runs perch upgrade, and returns its output, followed by its error, and its exit code.
func (r upgradeRepo) run(args string) (string, int) {
	var out bytes.Buffer
	cmd := NewUpgrade(&cli.Options{})
	cmd.SetArgs(append([]string{r.Dir}, strings.Fields(args)...))
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	cmd.SilenceUsage = true
	err := cmd.ExecuteContext(r.t.Context())
	if err == nil {
		return out.String(), cli.ExitOK
	}
	if exitErr, hasCode := errors.AsType[*cli.ExitError](err); hasCode {
		return out.String() + err.Error(), exitErr.Code
	}
	return err.Error(), cli.ExitUsage
}

// step runs perch upgrade and the commit command that it prints.
func (r upgradeRepo) step(args string) (result UpgradeResult) {
	r.t.Helper()
	out, code := r.run(args + " -o json")
	if code != cli.ExitOK || json.Unmarshal([]byte(out), &result) != nil {
		r.t.Fatalf("exit code %d:\n%s", code, out)
	}
	if result.Commit != "" {
		testutil.In(r.t, "", gittest.Env...).Run("sh", "-c", result.Commit).Want(0)
	}
	return result
}

// finish commits all steps, and returns their subjects. Each plan must be the rest of the previous one.
func (r upgradeRepo) finish(args string) []string {
	r.t.Helper()
	listSubjects := func() (subjects []string) {
		for _, step := range r.step(args).Steps {
			subjects = append(subjects, step.Subject)
		}
		return subjects
	}
	all := listSubjects()
	for i := range all {
		if rest := listSubjects(); !slices.Equal(rest, all[i+1:]) {
			r.t.Fatalf("after step %d of %q, the plan is %q", i+1, all, rest)
		}
	}
	return all
}

func TestUpgrade_PlansStepsInOrder(t *testing.T) {
	scheduler := func(flags ...string) map[string]string {
		return map[string]string{"a/scheduler.yaml": controlPlanePod("kube-scheduler", "v1.36.3", flags...)}
	}
	both := func(tag string, flags ...string) map[string]string {
		return map[string]string{
			"a/api.yaml":       controlPlanePod("kube-apiserver", tag, flags...),
			"a/scheduler.yaml": controlPlanePod("kube-scheduler", tag, append(flags, "--master=127.0.0.1:6443")...),
		}
	}
	kubeconfigInGit := func(server string) map[string]string {
		return map[string]string{
			"a/kustomization.yaml": "resources: [api.yaml, scheduler.yaml]\nconfigMapGenerator: [{name: etc, namespace: kube-system, files: [scheduler.conf]}]\n",
			"a/scheduler.conf": "current-context: a\ncontexts: [{name: a, context: {cluster: b}}]\n" +
				"clusters: [{name: other, cluster: {server: 'https://192.0.2.1'}}, {name: b, cluster: {server: '" + server + "'}}]\n",
			"a/scheduler.yaml": strings.Replace(controlPlaneFiles(nil)["a/scheduler.yaml"], "hostPath: {path: /etc/kubernetes}", "configMap: {name: etc}", 1),
		}
	}
	oneStep := []string{"Upgrade Kubernetes to v1.37.2"}
	serversFirst := []string{"Upgrade the API servers to v1.37.2", "Upgrade the controller managers and schedulers to v1.37.2"}
	for name, c := range map[string]struct {
		files map[string]string
		args  string
		want  []string
	}{
		"etcd goes first, by way of the required patch release": {args: "--to 1.37.2 --etcd 3.7.3", want: []string{
			"Upgrade etcd to 3.6.11", "Upgrade etcd to 3.7.3", "Upgrade Kubernetes to v1.37.2, emulating 1.36", "Finalize the upgrade of Kubernetes to v1.37.2"}},
		"etcd moves one minor version at a time": {files: map[string]string{"a/etcd.yaml": controlPlanePod("etcd", "3.5.15-0")}, args: "--etcd 3.7.3 --via 3.6.16",
			want: []string{"Upgrade etcd to 3.5.32", "Upgrade etcd to 3.6.16", "Upgrade etcd to 3.7.3"}},
		"Kubernetes moves one minor version at a time": {files: both("v1.34.3"), args: "--to v1.37.2 --via v1.36.3 --no-emulation",
			want: []string{"Upgrade Kubernetes to v1.35.0", "Upgrade Kubernetes to v1.36.3", "Upgrade Kubernetes to v1.37.2"}},
		"a patch release needs one step": {files: scheduler(), args: "--to v1.36.4", want: []string{"Upgrade Kubernetes to v1.36.4"}},
		"another build needs one step": {files: both("v1.36.3-vendor-9"), args: "--to v1.36.3-vendor-10 --etcd 3.6.8-1",
			want: []string{"Upgrade etcd to 3.6.8-1", "Upgrade Kubernetes to v1.36.3-vendor-10"}},
		"another build keeps the upgrade reversible": {files: both("v1.37.2_vendor.1", "--emulated-version=1.36"), args: "--to v1.37.2+vendor.2",
			want: []string{"Upgrade Kubernetes to v1.37.2_vendor.2, emulating 1.36", "Finalize the upgrade of Kubernetes to v1.37.2_vendor.2"}},
		"any build satisfies a version without one": {files: both("v1.36.3-vendor-9"), args: "--to v1.36.3"},
		"nothing remains at the target":             {args: "--to v1.36.3 --etcd 3.6.8"},
		"a release follows its candidate":           {files: both("v1.37.0-rc.1"), args: "--to v1.37.0", want: []string{"Upgrade Kubernetes to v1.37.0"}},
		"1.30 cannot be emulated":                   {files: both("v1.30.9"), args: "--to v1.31.4", want: []string{"Upgrade Kubernetes to v1.31.4"}},
		"a local kubeconfig needs no order":         {files: kubeconfigInGit("https://127.0.0.1:6443"), args: "--to v1.37.2 --no-emulation", want: oneStep},
		"another local port is a balancer":          {files: kubeconfigInGit("https://127.0.0.1:8443"), args: "--to v1.37.2 --no-emulation", want: serversFirst},
		"an unknown kubeconfig may be remote":       {files: scheduler("--kubeconfig=/etc/kubernetes/other"), args: "--to v1.37.2 --no-emulation", want: serversFirst},
		"the user rules out a balancer":             {files: scheduler(), args: "--to v1.37.2 --no-emulation --api-servers-first=false", want: oneStep},
		"the user reports a balancer":               {args: "--to v1.37.2 --no-emulation --api-servers-first", want: serversFirst},
		"a balancer splits both halves": {files: scheduler("--master=https://lb.example.com:6443"), args: "--to v1.37.2", want: []string{
			"Upgrade the API servers to v1.37.2, emulating 1.36", "Upgrade the controller managers and schedulers to v1.37.2, emulating 1.36",
			"Finalize the upgrade of the API servers to v1.37.2", "Finalize the upgrade of the controller managers and schedulers to v1.37.2"}},
		"a patch release keeps the upgrade reversible": {files: both("v1.37.1", "--emulated-version=1.36"), args: "--to v1.37.2",
			want: []string{"Upgrade Kubernetes to v1.37.2, emulating 1.36", "Finalize the upgrade of Kubernetes to v1.37.2"}},
		"emulation ends one minor version at a time": {files: both("v1.37.2", "--emulated-version=kube=1.35"), args: "--to v1.37.2",
			want: []string{"Raise the emulated version of Kubernetes to 1.36", "Finalize the upgrade of Kubernetes to v1.37.2"}},
		"clients follow a final API server without emulation": {files: map[string]string{"a/api.yaml": controlPlanePod("kube-apiserver", "v1.37.2")},
			args: "--to v1.37.2", want: serversFirst[1:]},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := newUpgradeRepo(t, controlPlaneFiles(c.files)).finish(c.args); !slices.Equal(got, c.want) {
				t.Errorf("got steps %q, want %q", got, c.want)
			}
		})
	}
}

func TestUpgrade_CommitsEachStepAsABarrier(t *testing.T) {
	r := newUpgradeRepo(t, controlPlaneFiles(nil))
	if out, code := r.run("--to v1.37.2 --dry-run"); code != cli.ExitOK || !strings.Contains(out, "+    - --emulated-version=1.36") || r.Git("status", "-s") != "" {
		t.Fatalf("the dry run exits with %d, changes %q, and prints:\n%s", code, r.Git("status", "-s"), out)
	}
	out, _ := r.run("--to v1.37.2")
	for _, want := range []string{"emulating 1.36 (reversible)", "v1.37.2 (final)", "kubeadm upgrade apply v1.37.2 --skip-phases=control-plane", "-m 'Barrier: true'"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if out, code := r.run("--to v1.37.2"); code != cli.ExitRefused || !strings.Contains(r.read("a/api.yaml"), "--emulated-version=1.36") {
		t.Fatalf("a second run before the commit exits with %d:\n%s", code, out)
	}
	r.Git("restore", ".")
	r.step("--to v1.37.2")
	if trailer := r.Git("log", "-1", "--format=%(trailers)"); trailer != "Barrier: true" {
		t.Errorf("the commit has the trailers %q", trailer)
	}
}

func TestUpgrade_RefusesWithoutChangingFiles(t *testing.T) {
	api := func(tag string, flags ...string) map[string]string {
		return map[string]string{"a/api.yaml": controlPlanePod("kube-apiserver", tag, flags...)}
	}
	const alphaGate = "ControllerManagerReleaseLeaderElectionLockOnExit"
	for name, c := range map[string]struct {
		files      map[string]string
		args, want string
		code       int
	}{
		"no target":                   {args: "--dry-run", code: cli.ExitUsage, want: "--to or --etcd is required"},
		"no patch number":             {args: "--to 1.37", code: cli.ExitUsage, want: "with a patch number"},
		"swapped targets":             {args: "--to 3.7.3", code: cli.ExitUsage, want: "must be a 1.x release"},
		"an unrelated via":            {args: "--to 1.37.2 --via 3.6.16", code: cli.ExitUsage, want: "invalid --via"},
		"a broken manifest":           {files: map[string]string{"a/api.yaml": "kind: [\n"}, code: cli.ExitFailed, want: "a/api.yaml"},
		"a downgrade":                 {args: "--to v1.35.4", want: "the upgrade to 1.36 is final"},
		"a way back":                  {files: api("v1.37.2", "--emulated-version=1.36"), args: "--to v1.36.3", want: "use git revert"},
		"an old etcd patch":           {args: "--etcd 3.7.3 --via 3.6.9", want: "use 3.6.11 or later"},
		"no etcd":                     {files: map[string]string{"a/kustomization.yaml": "resources: [api.yaml]\n"}, args: "--etcd 3.7.3", want: "no Pod in the repository runs etcd"},
		"a floating tag":              {files: api("v1.36"), want: "has no tag with a patch number"},
		"a vendor's tag":              {files: api("v1.36.3-vendor.7"), want: `ends in "-vendor.7"`},
		"a digest":                    {files: api("v1.36.3@sha256:" + strings.Repeat("a", 64)), want: "set the image to registry.k8s.io/kube-apiserver:v1.37.2 and set --emulated-version=1.36"},
		"an alpha gate":               {files: api("v1.36.3", "--feature-gates=kube:"+alphaGate+"=true"), want: "alpha feature gate " + alphaGate + " (a/api.yaml line 10)"},
		"an alpha API":                {files: api("v1.36.3", "--runtime-config=api/alpha=true"), want: "--no-emulation"},
		"unknown flags":               {files: api("v1.36.3", "$(FLAGS)"), want: "takes flags from $(FLAGS)"},
		"an unknown emulated version": {files: api("v1.36.3", "--emulated-version=$(V)"), want: "can only be resolved on the node"},
		"a guard": {files: map[string]string{"a/etcd.yaml": controlPlanePod("etcd", "3.6.11-0", "--experimental-initial-corrupt-check=true")},
			args: "--etcd 3.7.3", want: "--feature-gates=InitialCorruptCheck=true"},
		"a variable of the agent configuration": {files: map[string]string{"perch.yaml": oneOverlay + "nodes: []\n", "a/api.yaml": api("${node.tag}")["a/api.yaml"]},
			args: "--var tag=v1.36.3 --to v1.37.2", want: "comes from --var"},
		"a variable that another Pod shares": {files: map[string]string{
			"perch.yaml":  oneOverlay + "nodes: [{name: cp-1, vars: {tag: v1.36.3}}]\n",
			"a/api.yaml":  controlPlanePod("kube-apiserver", "${node.tag}"),
			"a/etcd.yaml": controlPlanePod("kube-proxy", "${node.tag}"),
		}, want: "perch.yaml line 4 would also change Pod kube-system/kube-proxy of node cp-1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newUpgradeRepo(t, controlPlaneFiles(c.files))
			if c.args == "" {
				c.args = "--to v1.37.2"
			}
			if c.code == 0 {
				c.code = cli.ExitRefused
			}
			if out, code := r.run(c.args); code != c.code || !strings.Contains(out, c.want) {
				t.Errorf("got exit code %d, want %d and %q:\n%s", code, c.code, c.want, out)
			}
			if changes := r.Git("status", "-s"); changes != "" {
				t.Errorf("files were changed:\n%s", changes)
			}
		})
	}
}

func TestUpgrade_ReportsAnAlphaGateBeforeTheFirstStep(t *testing.T) {
	const gates = "--feature-gates=ControllerManagerReleaseLeaderElectionLockOnExit=true,Unheard=true"
	r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"a/api.yaml": controlPlanePod("kube-apiserver", "v1.36.3", gates)}))
	if steps := r.step("--to v1.37.2 --etcd 3.6.16").Steps; steps[0].Problem != "" || !strings.Contains(steps[1].Problem, "alpha feature gate") {
		t.Errorf("got steps %+v, want a problem in the second only", steps)
	}
	if steps := r.step("--to v1.37.2 --no-emulation --dry-run").Steps; len(steps) != 1 {
		t.Errorf("got steps %+v without emulation, want one", steps)
	}
	r.Edit("a/api.yaml", "OnExit=true", "OnExit=false")
	r.CommitAll("Disable the gate")
	if warnings := r.step("--to v1.37.2").Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "Unheard") {
		t.Errorf("got warnings %q, want one about the unknown gate", warnings)
	}
	if changes := r.Git("status", "-s"); changes != "" {
		t.Errorf("the commit omits:\n%s", changes)
	}
}
