package repocmd

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

const (
	betaAPIFlag           = "--runtime-config=resource.k8s.io/v1beta1=true"
	forwardCompatibleFlag = "--emulation-forward-compatible=true"
)

func newAPIServerRepo(t *testing.T, manifest string) upgradeRepo {
	t.Helper()
	return newUpgradeRepo(t, map[string]string{"perch.yaml": oneOverlay, "a/kustomization.yaml": "resources: [api.yaml]\n", "a/api.yaml": manifest})
}

func TestUpgrade_IsForwardCompatibleOnlyWhileEmulatingWithBetaAPIs(t *testing.T) {
	script := func(tag string) string {
		return "apiVersion: v1\nkind: Pod\nmetadata: {name: api, namespace: kube-system}\nspec:\n  containers:\n  - name: api\n" +
			"    image: registry.k8s.io/kube-apiserver:" + tag + "\n    command: [sh, -c, 'exec kube-apiserver " + betaAPIFlag + "']\n"
	}
	withFlag := func(flag string) func(string) string {
		return func(tag string) string { return controlPlanePod("kube-apiserver", tag, flag) }
	}
	for name, tt := range map[string]struct {
		manifest func(tag string) string
		from, to string
		wantFlag bool
	}{
		"a beta API needs the flag":       {withFlag(betaAPIFlag), "v1.33.4", "v1.34.3", true},
		"all beta APIs need the flag":     {withFlag("--runtime-config=api/beta=true"), "v1.32.3", "v1.33.4", true},
		"a shell script gets the flag":    {script, "v1.33.4", "v1.34.3", true},
		"a disabled API does not need it": {withFlag("--runtime-config=resource.k8s.io/v1beta1=false"), "v1.33.4", "v1.34.3", false},
		"1.32 does not have the flag":     {withFlag("--runtime-config=networking.k8s.io/v1beta1"), "v1.31.9", "v1.32.3", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newAPIServerRepo(t, tt.manifest(tt.from))
			r.step("--to " + tt.to)
			if got := r.read("a/api.yaml"); !strings.Contains(got, "--emulated-version") || strings.Contains(got, forwardCompatibleFlag) != tt.wantFlag {
				t.Errorf("after the first step, the manifest is:\n%s", got)
			}
			r.step("--to " + tt.to)
			if got := r.read("a/api.yaml"); got != tt.manifest(tt.to) {
				t.Errorf("after the final step, the manifest is:\n%s", got)
			}
		})
	}
}

func TestUpgrade_FinalStepRemovesFlagsThatNeedEmulation(t *testing.T) {
	flags := []string{"--emulation_forward_compatible", "--emulated-version=1.33", "--runtime-config-emulation-forward-compatible=true", "--v=2"}
	t.Run("they end with the emulation", func(t *testing.T) {
		r := newAPIServerRepo(t, controlPlanePod("kube-apiserver", "v1.34.3", flags...))
		r.step("--to v1.34.3")
		if got := r.read("a/api.yaml"); got != controlPlanePod("kube-apiserver", "v1.34.3", "--v=2") {
			t.Errorf("the manifest is:\n%s", got)
		}
	})
	t.Run("they stay while the emulated version only rises", func(t *testing.T) {
		manifest := controlPlanePod("kube-apiserver", "v1.35.1", flags...)
		r := newAPIServerRepo(t, manifest)
		r.step("--to v1.35.1")
		if got := r.read("a/api.yaml"); got != strings.Replace(manifest, "=1.33", "=1.34", 1) {
			t.Errorf("the manifest is:\n%s", got)
		}
	})
}

func TestUpgrade_RefusesToOutgrowMinCompatibilityVersion(t *testing.T) {
	r := newAPIServerRepo(t, controlPlanePod("kube-apiserver", "v1.36.3", "--min-compatibility-version=1.33"))
	if out, code := r.run("--to v1.37.2"); code == cli.ExitOK || !strings.Contains(out, "--min-compatibility-version=1.33") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}
