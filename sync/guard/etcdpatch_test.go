package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// All of these are VersionSkew, and none EtcdVersion: by that the rollout tells whether an etcd may return to where it came from, and from
// 3.6 to 3.5 and back again it may.
func TestEtcdGoesToTheNextMinorFromAPatchThatIsMadeForIt(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"kubeadm's 3.5 up":                {"registry.k8s.io/etcd:3.5.21-0", "registry.k8s.io/etcd:3.6.5-0", "kube-system/etcd 3.5.21 -> 3.6.5"},
		"kubeadm's 3.6 up":                {"registry.k8s.io/etcd:3.6.6-0", "registry.k8s.io/etcd:3.7.0-0", "kube-system/etcd 3.6.6 -> 3.7.0"},
		"3.5, one patch too old":          {"etcd:3.5.25", "etcd:3.6.16", "kube-system/etcd 3.5.25 -> 3.6.16"},
		"3.5, the first that is good":     {"etcd:3.5.26", "etcd:3.6.16", ""},
		"3.5, the one to take":            {"etcd:3.5.32", "etcd:3.6.16", ""},
		"3.6, one patch too old":          {"etcd:3.6.10", "etcd:3.7.3", "kube-system/etcd 3.6.10 -> 3.7.3"},
		"3.6, the first that is good":     {"etcd:3.6.11", "etcd:3.7.3", ""},
		"an old patch to a newer one":     {"etcd:3.5.21", "etcd:3.5.32", ""},
		"an old patch to an older one":    {"etcd:3.5.21", "etcd:3.5.9", ""},
		"a minor without a rule":          {"etcd:3.4.1", "etcd:3.5.32", ""},
		"another major's minor":           {"etcd:4.5.1", "etcd:4.6.0", ""},
		"a v before it":                   {"quay.io/coreos/etcd:v3.5.21", "quay.io/coreos/etcd:v3.6.5", "kube-system/etcd 3.5.21 -> 3.6.5"},
		"a digest behind the tag":         {"etcd:3.5.21-0@sha256:ab", "etcd:3.6.5-0@sha256:cd", "kube-system/etcd 3.5.21 -> 3.6.5"},
		"a vendor's ending":               {"a.example/etcd:v3.5.21-k3s1-build20250612", "a.example/etcd:v3.6.5-eks-1-34-2", "kube-system/etcd 3.5.21 -> 3.6.5"},
		"a vendor's ending, good":         {"a.example/etcd:v3.5.26-k3s1", "a.example/etcd:3.6.5_1", ""},
		"a prerelease":                    {"etcd:3.6.6", "etcd:v3.7.0-rc.0", "kube-system/etcd 3.6.6 -> 3.7.0"},
		"to a tag without a patch":        {"etcd:3.5.21", "etcd:3.6", "kube-system/etcd 3.5.21 -> 3.6"},
		"from a tag that may be any":      {"etcd:3.5", "etcd:3.6.5", ""},
		"from one that may be any, too":   {"etcd:3.5-alpine", "etcd:3.6.5", ""},
		"from no tag":                     {"etcd", "etcd:3.6.5", ""},
		"from a digest alone":             {"etcd@sha256:ab", "etcd:3.6.5", ""},
		"to a tag that is no version":     {"etcd:3.5.21", "etcd:latest", ""},
		"from a version behind some word": {"etcd:release-3.5.21", "etcd:3.6.5", ""},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: node(t, "etcd="+tt.before), After: node(t, "etcd="+tt.after)}, nodeselect.VersionSkew, nonEmpty(tt.want)...)
		})
	}
}

func TestAnEtcdThatSomebodyChangedByHandGoesBack(t *testing.T) {
	objects(t, Change{Before: node(t, "etcd=etcd:3.5.21"), After: node(t, "etcd=etcd:3.6.5"), IsDriftRepair: true}, nodeselect.VersionSkew)
}

func TestAnEtcdIsToldTheWholeWayUp(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"an old 3.5":              {"3.5.21", "3.6.5", "to run 3.5.26 or later (otherwise removed members can reappear and make the cluster unavailable); upgrade all members to 3.5.32 or later, then to 3.6.5, each"},
		"an old 3.6":              {"3.6.6", "3.7.0", "to run 3.6.11 or later (older versions may be incompatible with 3.7); upgrade all members to 3.6.11 or later, then to 3.7.0, each"},
		"an old 3.5 by two":       {"3.5.21", "3.7.3", "upgrade all members to 3.5.32 or later, then to 3.6.11 or later, then to 3.7.3, each"},
		"a good 3.5 by two":       {"3.5.26", "3.7.3", "upgrade all members to 3.6.11 or later, then to 3.7.3, each"},
		"a 3.5 of any patch":      {"3.5", "3.7.3", "upgrade all members to 3.5.32 or later, then to 3.6.11 or later, then to 3.7.3, each"},
		"a minor without a rule":  {"3.4.3", "3.6.16", "upgrade all members to 3.5.32 or later, then to 3.6.16, each"},
		"minors without any rule": {"3.7.3", "3.9.1", "upgrade all members to 3.8, then to 3.9.1, each"},
	} {
		t.Run(name, func(t *testing.T) {
			got := Check(Change{Before: node(t, "etcd=etcd:"+tt.before), After: node(t, "etcd=etcd:"+tt.after)})
			if len(got) != 1 || !strings.Contains(got[0].Reason, tt.want+" in a separate commit") {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestAnEtcdThatIsTooOldForTheNextMinorIsSaidBeforehand(t *testing.T) {
	for words, want := range map[string]string{
		"etcd=registry.k8s.io/etcd:3.6.8-0":  "kube-system/etcd 3.6.8 is too old to upgrade to 3.7", // kubeadm 1.36's
		"etcd=registry.k8s.io/etcd:3.5.21-0": "upgrade all members to 3.5.32 or later",
		"etcd=registry.k8s.io/etcd:3.6.11-0": "",
		"etcd=registry.k8s.io/etcd:3.7.0-0":  "",
		"etcd=etcd:3.6":                      "",
		"etcd=etcd:latest":                   "",
		"web=web:1.2.3":                      "",
	} {
		if got := UpgradeAdvice(node(t, words)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", words, got, want)
		}
	}
}
