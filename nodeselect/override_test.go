package nodeselect

import (
	"slices"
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
`))
	want := []Override{
		{EtcdVersion, "kube-system/etcd 3.7.3 -> 3.6.16"},
		{VersionSkew, "kubelet 1.38 with kube-system/kube-apiserver 1.37.2"},
		{KubeletNotReady, "kubelet"},
		{ForeignFile, "kubelet"},
		{LastControlPlanePod, "kube-system/etcd"},
	}
	if err != nil || !slices.Equal(f.Overrides, want) {
		t.Errorf("got %v, %v", f.Overrides, err)
	}
}

func TestAnOverrideThatCannotBeMeantIsAnError(t *testing.T) {
	const known = "EtcdVersion, VersionSkew, KubeletNotReady, ForeignFile, LastControlPlanePod, EtcdQuorum"
	const hint = "; copy the override that the refusal prints, not the name of its rule"
	for name, tt := range map[string]struct{ in, want string }{
		"a guard that there is not":  {"- {guard: etcdVersion, of: a}\n", `perch.yaml line 5: overrides[0].guard: unknown guard "etcdVersion"; supported values: ` + known + hint},
		"no guard":                   {"- of: a\n", "perch.yaml line 5: overrides[0].guard: is required; supported values: " + known},
		"nothing that is overridden": {"- guard: VersionSkew\n", "perch.yaml line 5: overrides[0].of: is required; copy it from the guard's error message"},
		"an empty of":                {"- guard: VersionSkew\n  of: \"\"\n", "perch.yaml line 6: overrides[0].of: is required; copy it from the guard's error message"},
		"the same twice":             {"- {guard: ForeignFile, of: a}\n- {guard: ForeignFile, of: b}\n- {guard: ForeignFile, of: a}\n", "perch.yaml line 7: overrides[2]: duplicates overrides[0]"},
		"a field that there is not":  {"- {guard: ForeignFile, of: a, node: b}\n", "perch.yaml line 5: overrides[0].node: unknown field"},
		"all at once": {"- guard: \"no\"\n  of: a\n- guard: ForeignFile\n", `perch.yaml line 5: overrides[0].guard: unknown guard "no"; supported values: ` + known + hint +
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
