package nodeselect

import (
	"slices"
	"strings"
	"testing"
)

func TestOverridesAreReadAsTheyStand(t *testing.T) {
	f, err := Parse([]byte(fleetFile + `overrides:
- guard: EtcdVersion
  of: "kube-system/etcd 3.7.3 -> 3.6.16"
- {guard: VersionSkew, of: kubelet 1.38 with kube-system/kube-apiserver 1.37.2}
- {guard: KubeletNotReady, of: kubelet}
- {guard: ForeignFile, of: kubelet}
- {guard: LastControlPlanePod, of: "kube-system/etcd"}
- {guard: OfALaterRelease, of: a, reason: It is deliberate.}
`))
	want := []Override{
		{Guard: EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.16"},
		{Guard: VersionSkew, Of: "kubelet 1.38 with kube-system/kube-apiserver 1.37.2"},
		{Guard: KubeletNotReady, Of: "kubelet"},
		{Guard: ForeignFile, Of: "kubelet"},
		{Guard: LastControlPlanePod, Of: "kube-system/etcd"},
		{Guard: "OfALaterRelease", Of: "a", Reason: "It is deliberate."},
	}
	if err != nil || !slices.Equal(f.Overrides, want) {
		t.Errorf("got %v, %v", f.Overrides, err)
	}
}

func TestAnOverrideThatCannotBeMeantIsAnError(t *testing.T) {
	for name, tt := range map[string]struct{ in, want string }{
		"no guard":                   {"- of: a\n", "perch.yaml line 5: overrides[0].guard: is required; copy it from the guard's error message"},
		"nothing that is overridden": {"- guard: VersionSkew\n", "perch.yaml line 5: overrides[0].of: is required; copy it from the guard's error message"},
		"an empty of":                {"- guard: VersionSkew\n  of: \"\"\n", "perch.yaml line 6: overrides[0].of: is required; copy it from the guard's error message"},
		"the same twice":             {"- {guard: ForeignFile, of: a}\n- {guard: ForeignFile, of: b}\n- {guard: ForeignFile, of: a, reason: b}\n", "perch.yaml line 7: overrides[2]: duplicates overrides[0]"},
		"a field that there is not":  {"- {guard: ForeignFile, of: a, node: b}\n", "perch.yaml line 5: overrides[0].node: unknown field"},
		"all at once": {"- guard: \"\"\n  of: a\n- guard: ForeignFile\n", "perch.yaml line 5: overrides[0].guard: is required; copy it from the guard's error message" +
			"\nperch.yaml line 7: overrides[1].of: is required; copy it from the guard's error message"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse([]byte(header + "overlays: []\noverrides:\n" + tt.in))
			if err == nil || err.Error() != tt.want {
				t.Errorf("got:\n%v\nwant:\n%s", err, tt.want)
			}
		})
	}
}

func TestOverride_FormatReason(t *testing.T) {
	got := Override{Reason: "first\n  second \x1b[2J\u202e" + strings.Repeat("é", 1000)}.FormatReason()
	if !strings.HasPrefix(got, "first second [2Jé") || !strings.HasSuffix(got, "é…") || len(got) > maxReasonBytes {
		t.Errorf("got %q", got)
	}
}
