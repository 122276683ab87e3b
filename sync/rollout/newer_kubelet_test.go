package rollout_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollout_OnlyWarnsAboutAFieldThatANewerKubeletMayIgnore(t *testing.T) {
	const gate = "EmptyDirVolumeMode"
	for _, tt := range []struct {
		name, version string
		gates         map[string]bool
		want          lifecycle.Outcome
		wantWarning   bool
	}{
		{name: "a known kubelet", version: "v1.37.3", want: lifecycle.Refused},
		{name: "a newer kubelet", version: "v1.38.0", want: lifecycle.Confirmed, wantWarning: true},
		{name: "the gate is disabled", version: "v1.38.0", gates: map[string]bool{gate: false}, want: lifecycle.Refused},
		{name: "the advice to enable the gate", version: "v1.38.0", gates: map[string]bool{gate: true}, want: lifecycle.Confirmed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := newMachine(t)
			m.Version = tt.version
			m.KubeletConfig = guard.Node{FeatureGates: tt.gates}
			m.rebuild()
			text := strings.Replace(pod("web", "web:1"), "spec:\n", "spec:\n  volumes: [{name: scratch, emptyDir: {mode: 448}}]\n", 1)
			manifest, err := render.Parse("web.yaml", []byte(text))
			if err != nil {
				t.Fatal(err)
			}
			next := revision("c1")
			next.Manifests = render.Manifests{manifest}
			next.Digest = next.Manifests.Digest()
			_ = m.apply(next, tt.want) // The outcome is checked, and a refusal is expected in some cases.
			warnings := fmt.Sprint(m.Warnings(t.Context(), next))
			if got := strings.Contains(warnings, "may ignore spec.volumes[0].emptyDir.mode"); got != tt.wantWarning {
				t.Errorf("got the warnings %s, want one about the field: %t", warnings, tt.wantWarning)
			}
		})
	}
}
