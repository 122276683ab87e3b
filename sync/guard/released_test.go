package guard

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Users copy overrides into their fleet files, so the guard names and texts in this file must never change. The tests
// of the same name in sync/etcd and sync/rollout cover the objections that are built there.
func TestObjection_ReleasedIdentifiers(t *testing.T) {
	replace := func(before, after string) []Objection {
		return Check(Change{Before: node(t, before), After: node(t, after)})
	}
	replaceFlags := func(before, after string) []Objection {
		return Check(Change{Before: apiServerWithFlags(t, before), After: apiServerWithFlags(t, after)})
	}
	addPod := func(c Change, spec string) []Objection {
		c.After = withSpec(t, "i:1", spec)
		return Check(c)
	}
	const (
		controlPlane = "etcd=etcd:3.6.16-0 kube-apiserver=a:v1.37.2"
		nodeAffinity = `"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": ` +
			`{"nodeSelectorTerms": [{"matchExpressions": [{"key": "gpu", "operator": "Exists"}]}]}}}, `
	)
	standIn := withSpec(t, "i:1", "")
	standIn[0].Pod.Annotations = map[string]string{"perch/stands-in-for": "app=web"}
	experimentalEtcd := podWithFlags(t, "etcd", "etcd", "3.7.3-0", "--experimental-b=1 --experimental-a=1")
	pinnedEtcd := podWithFlags(t, "etcd", "etcd", "latest@sha256:"+strings.Repeat("0123456789abcdef", 4), "")
	etcdClient := apiServerWithFlags(t, "--etcd-servers=http://localhost:2379")

	for _, tt := range []struct {
		guard      nodeselect.Guard
		of         string
		objections []Objection
	}{
		// These texts were first released in 477bb69.
		{"EtcdVersion", "kube-system/etcd 3.7.3 -> 3.6.16", replace("etcd=etcd:3.7.3-0", "etcd=etcd:v3.6.16")},
		{"EtcdVersion", "kube-system/etcd 3.7.3 -> kube-system/main 3.6.16", replace("etcd=etcd:3.7.3", "main(etcd)=etcd:3.6.16")},
		{"VersionSkew", "kube-system/kube-apiserver 1.35.1 -> 1.37.2", replace("kube-apiserver=a:v1.35.1", "kube-apiserver=a:v1.37.2")},
		{"VersionSkew", "kube-system/kube-scheduler 1.38.0 with kube-system/kube-apiserver 1.37.2", replace("", "kube-apiserver=a:v1.37.2 kube-scheduler=s:v1.38.0")},
		{"VersionSkew", "kubelet 1.38 with kube-system/kube-apiserver 1.37.2", Check(Change{After: node(t, controlPlane), KubeletVersion: "v1.38.4"})},
		{"LastControlPlanePod", "kube-system/etcd, kube-system/kube-apiserver", replace("etcd=e kube-apiserver=a", "")},
		{"KubeletNotReady", "kubelet", []Objection{KubeletNotReady.Object("reason")}},
		{"ForeignFile", "etcd.yaml.bak", []Objection{DuplicatePod.Object("reason", "etcd.yaml.bak")}},
		{"ForeignFile", "a\uFFFD.yaml", []Objection{DuplicatePod.Object("reason", "a\xff.yaml")}},

		// These texts were first released in 2796997.
		{"VersionSkew", "kube-system/etcd 3.5.21 -> 3.6.16", replace("etcd=etcd:3.5.21-0", "etcd=etcd:3.6.16-0")},
		{"VersionSkew", "kube-system/etcd 3.6.16 -> 3.7.3 with --experimental-a, --experimental-b", Check(Change{Before: node(t, "etcd=etcd:3.6.16"), After: render.Manifests{experimentalEtcd}})},
		{"VersionSkew", "kubelet 1.35 with kube-system/web spec.volumes[0].emptyDir.mode", addPod(Change{KubeletVersion: "v1.35.4"}, `"volumes": [{"name": "v", "emptyDir": {"mode": 448}}], `)},
		{"KubeletNotReady", "kube-system/web spec.nodeSelector", addPod(Change{Node: Node{Name: "cp-1"}}, `"nodeSelector": {"gpu": "yes"}, `)},
		{"KubeletNotReady", "kube-system/web spec.affinity.nodeAffinity", addPod(Change{Node: Node{Name: "cp-1"}}, nodeAffinity)},
		{"KubeletNotReady", "kube-system/web beside a staticPodURL", Check(Change{After: standIn, Node: Node{HasStaticPodURL: true}})},
		{"LastControlPlanePod", "kube-system/kube-apiserver", replace("etcd=e kube-apiserver=a", "etcd=e")},

		// These texts were added later.
		{"LastControlPlanePod", "kube-system/etcd 3.6.16, kube-system/kube-apiserver 1.37.2", replace(controlPlane, "")},
		{"LastControlPlanePod", "kube-system/etcd sha256:0123456789ab", Check(Change{Before: render.Manifests{pinnedEtcd}})},
		{"LastControlPlanePod", "kube-system/etcd 3.6.16 used by kube-system/api", Check(Change{Before: append(node(t, "etcd=etcd:3.6.16"), etcdClient...), After: etcdClient})},
		{"VersionSkew", "kube-system/api 1.37.2 without --service-account-issuer=a", replaceFlags("--service-account-issuer=a", "")},
		{"VersionSkew", "kube-system/api 1.37.2 without --api-audiences=a", replaceFlags("--api-audiences=a,b", "--api-audiences=b")},
		{"VersionSkew", "kube-system/api 1.37.2 without --service-account-key-file=/pki/a.pub", replaceFlags("--service-account-key-file=/pki/a.pub", "")},
		{"VersionSkew", "kube-system/api 1.37.2 without --encryption-provider-config", replaceFlags("--encryption-provider-config=/pki/e.yaml", "")},
		{"KubeletNotReady", "kube-system/web without a program in container setup", Check(Change{After: withInitContainer(t, "i:1", `"command": ["-v"]`)})},
		{"VersionSkew", "kube-system/api 1.37.2 without --etcd-prefix=/registry", replaceFlags("", "--etcd-prefix=/other")},
	} {
		t.Run(tt.of, func(t *testing.T) {
			if len(tt.objections) != 1 || tt.objections[0].Rule.Alias != tt.guard || describeAliasSubject(tt.objections[0]) != tt.of {
				t.Errorf("got %q, want one objection {guard: %s, of: %q}", tt.objections, tt.guard, tt.of)
			}
		})
	}

	t.Run("Pod names without versions still override LastControlPlanePod", func(t *testing.T) {
		for after, of := range map[string]string{
			"":                 "kube-system/etcd, kube-system/kube-apiserver",
			"etcd=etcd:3.6.16": "kube-system/kube-apiserver",
		} {
			objections := replace(controlPlane, after)
			remaining := RemoveOverridden(objections, []nodeselect.Override{{Guard: "LastControlPlanePod", Of: of}})
			if len(objections) != 1 || len(remaining) != 0 {
				t.Errorf("override %q leaves %q of %q", of, remaining, objections)
			}
		}
	})
}

func TestResolveOverrides_ReleasedIdentifiers(t *testing.T) {
	for _, condition := range []nodeselect.Override{
		{Guard: "KubeletNotReady", Of: "kubelet"},
		{Guard: "EtcdQuorum", Of: "2 members"},
		{Guard: "EtcdQuorum", Of: "alarm NOSPACE"},
		{Guard: "EtcdQuorum", Of: "a new cluster of kube-system/etcd"},
	} {
		t.Run(condition.Of, func(t *testing.T) {
			limited := nodeselect.Override{Guard: condition.Guard, Of: condition.Of + " for content 3f2a9c1d0b7e"}
			if got := ResolveOverrides([]nodeselect.Override{limited}, "3f2a9c1d0b7e"); !slices.Contains(got, condition) {
				t.Errorf("%q resolves to %q", limited, got)
			}
		})
	}
}
