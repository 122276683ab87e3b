package repocmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestUpgrade_CommitsOnlyItsEdits(t *testing.T) {
	t.Run("other modified, staged and new files stay uncommitted", func(t *testing.T) {
		r := newUpgradeRepo(t, controlPlaneFiles(map[string]string{"README.md": "a\n"}))
		r.Write("README.md", "b\n")
		r.Write("staged.txt", "")
		r.Git("add", "staged.txt")
		r.Write("a/api.yaml.orig", r.read("a/api.yaml"))
		r.step("--to v1.36.4")
		if got := r.Git("diff", "--name-only", "HEAD~", "HEAD"); got != "a/api.yaml\na/scheduler.yaml" {
			t.Errorf("the commit changes:\n%s", got)
		}
	})
	t.Run("a file name is not a pattern", func(t *testing.T) {
		const name = "a/it's [a].yaml"
		r := newUpgradeRepo(t, map[string]string{
			"perch.yaml": oneOverlay, "a/kustomization.yaml": "resources: [\"it's [a].yaml\"]\n",
			name: controlPlanePod("kube-apiserver", "v1.36.3"), "a/it's a.yaml": "",
		})
		r.Write("a/it's a.yaml", "# A draft.\n")
		r.step("--to v1.36.4")
		if got := r.Git("diff", "--name-only", "HEAD~", "HEAD"); got != name {
			t.Errorf("the commit changes:\n%s", got)
		}
	})
	t.Run("converted line endings are no change", func(t *testing.T) {
		r := newUpgradeRepo(t, controlPlaneFiles(nil))
		r.Git("config", "core.autocrlf", "true")
		r.Write("a/api.yaml", strings.ReplaceAll(r.read("a/api.yaml"), "\n", "\r\n"))
		r.finish("--to v1.36.4")
	})
	t.Run("a repository without a commit gets no command", func(t *testing.T) {
		r := upgradeRepo{Repo: gittest.New(t), t: t}
		for name, content := range controlPlaneFiles(nil) {
			r.Write(name, content)
		}
		if out, code := r.run("--to v1.36.4"); code != cli.ExitOK || strings.Contains(out, " commit -m") || !strings.Contains(out, barrierTrailer) {
			t.Errorf("exit code %d:\n%s", code, out)
		}
	})
}

func TestUpgrade_RefusesUncommittedChangesThatAffectAPod(t *testing.T) {
	for name, c := range map[string]struct {
		change func(r upgradeRepo)
		want   string
	}{
		"a file that the step edits has another edit": {func(r upgradeRepo) { r.Edit("a/api.yaml", "--v=2", "--v=4") }, "in a/api.yaml;"},
		"another Pod has a staged edit": {func(r upgradeRepo) {
			r.Edit("a/etcd.yaml", "3.6.8", "3.6.9")
			r.Git("add", ".")
		}, "in a/etcd.yaml;"},
		"a patch is not tracked": {func(r upgradeRepo) {
			r.Write("a/kustomization.yaml", r.read("a/kustomization.yaml")+"patches: [{path: ttl.yaml, target: {name: kube-apiserver}}]\n")
			r.CommitAll("Use a patch")
			r.Write("a/ttl.yaml", "- {op: add, path: /spec/containers/0/command/-, value: --event-ttl=2h}\n")
		}, "in a/ttl.yaml;"},
		"a manifest is deleted": {func(r upgradeRepo) {
			r.Edit("a/kustomization.yaml", "etcd.yaml, ", "")
			if err := os.Remove(filepath.Join(r.Dir, "a/etcd.yaml")); err != nil {
				r.t.Fatal(err)
			}
		}, "in a/etcd.yaml, a/kustomization.yaml;"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newUpgradeRepo(t, controlPlaneFiles(nil))
			c.change(r)
			if out, code := r.run("--to v1.36.4"); code != cli.ExitRefused || !strings.Contains(out, c.want) || strings.Contains(r.read("a/api.yaml"), "v1.36.4") {
				t.Errorf("got exit code %d, want a refusal with %q:\n%s", code, c.want, out)
			}
			if out, code := r.run("--to v1.36.4 --dry-run"); code != cli.ExitOK || !strings.Contains(out, c.want) {
				t.Errorf("the dry run exits with %d, want a warning with %q:\n%s", code, c.want, out)
			}
		})
	}
}

func TestUpgrade_PrintsCommandsThatKubeadmAccepts(t *testing.T) {
	const skip = " --skip-phases=control-plane "
	for name, c := range map[string]struct{ from, to, version, flag string }{
		"build metadata has a plus":            {from: "v1.36.1_vendor.1", to: "v1.36.3_vendor.1", version: "v1.36.3+vendor.1"},
		"the target may have a plus":           {from: "v1.36.1_vendor.1", to: "v1.37.2+vendor.1", version: "v1.37.2+vendor.1"},
		"the repository supplies the build":    {from: "v1.36.3_vendor.1", to: "v1.36.3", version: "v1.36.3+vendor.1"},
		"an architecture is no part of it":     {from: "v1.36.1-arm64", to: "v1.36.3-arm64", version: "v1.36.3"},
		"an invalid suffix is omitted":         {from: "v1.36.1-build.01", to: "v1.36.3-build.02", version: "v1.36.3"},
		"a release candidate must be allowed":  {from: "v1.36.3", to: "v1.37.0-rc.1", version: "v1.37.0-rc.1", flag: "--allow-release-candidate-upgrades"},
		"a vendor's suffix counts as unstable": {from: "v1.36.1-vendor.1", to: "v1.36.3-vendor.1", version: "v1.36.3-vendor.1", flag: "--allow-experimental-upgrades"},
		"1.32 can skip the control plane":      {from: "v1.32.1", to: "v1.32.3", version: "v1.32.3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, _ := newAPIServerRepo(t, controlPlanePod("kube-apiserver", c.from)).run("--dry-run --to " + c.to)
			if want := "kubeadm upgrade apply " + strings.TrimSpace(c.version+skip+c.flag) + "\n"; !strings.Contains(out, want) {
				t.Errorf("the output lacks %q:\n%s", want, out)
			}
			if _, rest, found := strings.Cut(out, "--kubernetes-version "); found && !strings.HasPrefix(rest, c.version+"\n") {
				t.Errorf("kubeadm is asked for the images of another version:\n%s", out)
			}
		})
	}
	t.Run("1.31 cannot skip the control plane in upgrade apply", func(t *testing.T) {
		for _, from := range []string{"v1.30.9", "v1.31.4", "v1.31.14"} {
			out, _ := newAPIServerRepo(t, controlPlanePod("kube-apiserver", from)).run("--dry-run --to v1.31.14")
			if strings.Contains(out, "kubeadm upgrade apply") || !strings.Contains(out, strings.TrimSpace("kubeadm upgrade node"+skip)+"\n") {
				t.Errorf("from %s:\n%s", from, out)
			}
		}
	})
}

func TestUpgrade_PutsKubeadmBetweenMinorVersions(t *testing.T) {
	r := newAPIServerRepo(t, controlPlanePod("kube-apiserver", "v1.35.1"))
	const args = "--to v1.37.2 --via v1.36.3 --no-emulation"
	const reminder = "finish its upgrade to 1.36 first"
	rest, _ := r.run(args)
	for _, want := range []string{"kubeadm upgrade apply v1.36.3", reminder, "kubeadm upgrade apply v1.37.2", "pull requests, open one for each step", "as shown above"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("the output lacks %q at its place", want)
		}
	}
	r.CommitAll("Upgrade to 1.36")
	if out, _ := r.run(args); !strings.Contains(out, reminder) {
		t.Errorf("the next run lacks the reminder:\n%s", out)
	}
}
