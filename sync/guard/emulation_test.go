package guard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// newControlPlane returns an API server and optionally a scheduler. Each is described by its version and its flags.
func newControlPlane(t *testing.T, descriptions ...string) render.Manifests {
	t.Helper()
	var set render.Manifests
	for i, description := range descriptions {
		name := []string{apiServer, scheduler}[i]
		words := strings.Fields(description)
		command := strings.Join(append([]string{name}, words[1:]...), `", "`)
		text := fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {namespace: kube-system, name: %s}
spec: {containers: [{name: main, image: "registry.k8s.io/%[1]s:v%s", command: ["%s"]}]}`, name, words[0], command)
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, manifest)
	}
	return set
}

const (
	oldRelease   = "1.36.3"
	emulating    = "1.37.2 --emulated-version=1.36"
	finalRelease = "1.37.2"
)

func TestCheck_EmulatedVersion(t *testing.T) {
	const server, client = "kube-system/kube-apiserver ", "kube-system/kube-scheduler "
	both := func(description string) []string { return []string{description, description} }
	for name, tt := range map[string]struct {
		before, after []string
		kubelet       string
		isRepair      bool
		want          []string
	}{
		"the first step passes": {before: both(oldRelease), after: both(emulating), kubelet: "v1.33.0"},
		"its revert passes":     {before: both(emulating), after: both(oldRelease), kubelet: "v1.36.0"},
		"finalizing passes":     {before: both(emulating), after: both(finalRelease), kubelet: "v1.36.0"},
		"finalizing is not reverted": {before: []string{finalRelease}, after: []string{emulating},
			want: []string{server + "1.37.2 -> 1.37.2 emulating 1.36"}},
		"both steps are not reverted": {before: both(finalRelease), after: both(oldRelease),
			want: []string{client + "1.37.2 with " + server + "1.36.3"}},
		"the upgrade is final before the clients have stopped emulating": {before: []string{finalRelease, emulating}, after: both(oldRelease),
			want: []string{server + "1.37.2 -> 1.36.3"}},
		"the API server may follow its downgraded clients": {before: []string{finalRelease, oldRelease}, after: both(oldRelease)},
		"forward compatibility must end with the emulation": {
			before: []string{emulating + " --emulation-forward-compatible --runtime-config-emulation-forward-compatible=true"},
			after:  []string{finalRelease + " --emulation-forward-compatible --runtime-config-emulation-forward-compatible=true"},
			want:   []string{server + "1.37.2 --emulation-forward-compatible", server + "1.37.2 --runtime-config-emulation-forward-compatible"}},
		"emulating the binary's own version is no emulation": {after: []string{finalRelease + " --emulated-version=1.37 --emulation-forward-compatible"},
			want: []string{server + "1.37.2 --emulation-forward-compatible"}},
		"an emulating API server may be forward compatible": {before: []string{oldRelease}, after: []string{emulating + " --emulation-forward-compatible"}},
		"disabled forward compatibility is harmless":        {after: []string{finalRelease + " --emulation-forward-compatible=false"}},
		"a dropped flag is repaired":                        {before: both(finalRelease), after: both(emulating), isRepair: true},
		"a client must emulate too": {before: both(oldRelease), after: []string{emulating, finalRelease},
			want: []string{client + "1.37.2 with " + server + "1.37.2 emulating 1.36"}},
		"a kubelet must not be newer than the emulated version": {after: both(emulating), kubelet: "v1.37.0",
			want: []string{"kubelet 1.37 with " + server + "1.37.2 emulating 1.36"}},
		"finalizing must not leave the kubelet behind": {before: both(emulating), after: both(finalRelease), kubelet: "v1.33.0",
			want: []string{"kubelet 1.33 with " + server + "1.37.2"}},
		"finalizing is not skipped": {before: []string{emulating}, after: []string{"1.38.0"},
			want: []string{server + "1.37.2 emulating 1.36 -> 1.38.0"}},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{Before: newControlPlane(t, tt.before...), After: newControlPlane(t, tt.after...), KubeletVersion: tt.kubelet, IsDriftRepair: tt.isRepair}
			objects(t, change, nodeselect.VersionSkew, tt.want...)
		})
	}
}

func TestCheck_ReleasedOverridesOmitTheEmulatedVersion(t *testing.T) {
	objections := Check(Change{Before: newControlPlane(t, "1.35.0"), After: newControlPlane(t, "1.38.0 --emulated-version=1.37")})
	override := nodeselect.Override{Guard: nodeselect.VersionSkew, Of: "kube-system/kube-apiserver 1.35.0 -> 1.38.0"}
	if len(objections) != 1 || len(RemoveOverridden(objections, []nodeselect.Override{override})) != 0 {
		t.Errorf("got %v", objections)
	}
}

func TestDescribeKubernetes_FlagForms(t *testing.T) {
	const reversible, final = "1.37.2 emulating 1.36 (reversible)", "1.37.2"
	for flags, want := range map[string]string{
		"":                             final,
		"--emulated-version=1.36":      reversible,
		"--emulated_version 1.36":      reversible,
		"--emulated-version=kube=1.36": reversible,
		"--emulated-version=wardle=1.2,kube=1.36":                  reversible,
		"--emulated-version=1.36 --emulated-version=wardle=1.2":    reversible,
		"--emulated-version=wardle=1.2":                            final,
		"--emulated-version=1.37":                                  final,
		"--emulated-version=$(UNSET) --min-compatibility-version=": final,
	} {
		if got := DescribeKubernetes(newControlPlane(t, "1.37.2 "+flags)); got.String() != want {
			t.Errorf("%q: got %s, want %s", flags, got, want)
		}
	}
}

func TestEmulationWarnings_BetaAPIs(t *testing.T) {
	const beta = " --runtime-config=resource.k8s.io/v1beta1=true"
	for server, wantWarning := range map[string]bool{
		emulating + beta: true,
		emulating + " --runtime-config=api/beta=true":                 true,
		emulating + beta + " --emulation-forward-compatible":          false,
		emulating + " --runtime-config=resource.k8s.io/v1beta1=false": false,
		finalRelease + beta:                     false,
		"1.32.3 --emulated-version=1.31" + beta: false,
	} {
		if got := EmulationWarnings(newControlPlane(t, server)); (len(got) > 0) != wantWarning {
			t.Errorf("%s: warnings = %q, want a warning: %t", server, got, wantWarning)
		}
	}
}
