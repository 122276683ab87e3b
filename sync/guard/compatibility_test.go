package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestCheck_MinCompatibilityVersion(t *testing.T) {
	const (
		flag      = " --min-compatibility-version="
		downgrade = "kube-apiserver 1.36 after --min-compatibility-version=1.37"
	)
	for name, tt := range map[string]struct {
		before, after, highest string
		want                   []string
	}{
		"a downgrade below it is refused":         {before: finalRelease + flag + "kube=1.37", after: oldRelease, want: []string{downgrade}},
		"removing the flag first changes nothing": {before: finalRelease, after: oldRelease, highest: "1.37", want: []string{downgrade}},
		"a downgrade to it passes":                {before: finalRelease + flag + "1.36", after: oldRelease},
		"a patch release may be reverted":         {before: finalRelease + flag + "1.37", after: "1.37.1"},
		"it may be raised after the upgrade":      {before: finalRelease, after: finalRelease + flag + "1.37"},
		"it may be kept during an upgrade":        {before: oldRelease + flag + "1.36", after: emulating + flag + "1.36"},
		"it must not be raised by the upgrade":    {before: emulating, after: finalRelease + flag + "1.37", want: []string{"kube-apiserver 1.36 -> 1.37" + flag + "1.37"}},
		"it must not exceed the emulated version": {before: emulating, after: emulating + flag + "1.37",
			want: []string{"kube-system/kube-apiserver 1.37.2 emulating 1.36" + flag + "1.37"}},
		"it must not fall too far behind": {before: oldRelease + flag + "1.33", after: emulating + flag + "1.33",
			want: []string{"kube-system/kube-apiserver 1.37.2 emulating 1.36" + flag + "1.33"}},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{Before: newControlPlane(t, tt.before), After: newControlPlane(t, tt.after), HighestMinCompatibility: tt.highest}
			objects(t, change, nodeselect.VersionSkew, tt.want...)
		})
	}
}

func TestCheckCluster_MinCompatibilityWaitsForOlderAPIServers(t *testing.T) {
	for other, want := range map[string]string{"1.36": "waits: kube-apiserver --min-compatibility-version=1.37 conflicts with kube-apiserver 1.36", "1.37": ""} {
		got := describeVerdict(CheckCluster(ClusterChange{
			Before: Versions{APIServer: "1.37"},
			After:  Versions{APIServer: "1.37", MinCompatibility: "1.37"},
			Others: []ClusterNode{newControlPlaneNode(other, "")},
		}))
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("with %s on the other node, the verdict is %q, want %q", other, got, want)
		}
	}
}
