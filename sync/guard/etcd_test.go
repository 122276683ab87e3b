package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestEtcdStartsOnlyOnDataThatItReads(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"the same":                            {"etcd=etcd:3.6.16", "etcd=etcd:3.6.16", ""},
		"a patch up":                          {"etcd=etcd:3.6.15", "etcd=etcd:3.6.16", ""},
		"a patch down":                        {"etcd=etcd:3.6.16", "etcd=etcd:3.6.4", ""},
		"another build of the same":           {"etcd=etcd:3.6.16-1", "etcd=etcd:3.6.16-0", ""},
		"a minor up":                          {"etcd=etcd:3.6.16", "etcd=etcd:3.7.3", ""},
		"a minor down":                        {"etcd=etcd:3.7.3", "etcd=etcd:3.6.16", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"two minors up":                       {"etcd=etcd:3.5.21", "etcd=etcd:3.7.3", "kube-system/etcd 3.5.21 -> 3.7.3"},
		"two minors down":                     {"etcd=etcd:3.7.3", "etcd=etcd:3.5.21", "kube-system/etcd 3.7.3 -> 3.5.21"},
		"ten is more than nine":               {"etcd=etcd:3.9.0", "etcd=etcd:3.10.0", ""},
		"a major up":                          {"etcd=etcd:2.6.0", "etcd=etcd:3.7.0", "kube-system/etcd 2.6.0 -> 3.7.0"},
		"a major down":                        {"etcd=etcd:4.0.0", "etcd=etcd:3.9.0", "kube-system/etcd 4.0.0 -> 3.9.0"},
		"a prerelease up":                     {"etcd=etcd:3.6.16", "etcd=etcd:v3.7.0-rc.1", ""},
		"a prerelease down":                   {"etcd=etcd:v3.7.0-rc.1", "etcd=etcd:v3.6.16", "kube-system/etcd 3.7.0 -> 3.6.16"},
		"tags as kubeadm writes them":         {"etcd=registry.k8s.io/etcd:3.7.3-0", "etcd=registry.k8s.io/etcd:3.6.16-0", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"a digest behind the tag":             {"etcd=etcd:3.7.3@sha256:ab", "etcd=etcd:3.6.16@sha256:cd", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"a port in the registry's host":       {"etcd=10.0.0.1:5000/k8s/etcd:3.7.3", "etcd=10.0.0.1:5000/k8s/etcd:3.6.16", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"a port and no tag":                   {"etcd=registry.local:3.7/etcd", "etcd=registry.local:3.6/etcd", ""},
		"a digest alone before":               {"etcd=etcd@sha256:ab", "etcd=etcd:3.6.16", ""},
		"a digest alone after":                {"etcd=etcd:3.7.3", "etcd=etcd@sha256:ab", ""},
		"a tag that is no version":            {"etcd=etcd:3.7.3", "etcd=etcd:latest", ""},
		"a tag that is only a major":          {"etcd=etcd:3.7.3", "etcd=etcd:3", ""},
		"another registry":                    {"etcd=a.example/etcd:3.7.3", "etcd=b.example/mirror/etcd:3.6.16", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"another image with the label":        {"etcd=a.example/etcd-fips:3.7.3", "etcd=a.example/etcd-fips:3.6.16", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"its container is not the first":      {"etcd=a.example/proxy:1.0+etcd:3.7.3", "etcd=a.example/proxy:9.0+etcd:3.6.16", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"a sidecar's version does not matter": {"etcd=a.example/proxy:9.0+etcd:3.6.16", "etcd=a.example/proxy:1.0+etcd:3.6.16", ""},
		"a sidecar beside a digest alone":     {"etcd=a.example/proxy:9.0+etcd@sha256:ab", "etcd=a.example/proxy:1.0+etcd@sha256:cd", ""},
		"no label but the image":              {"store()=etcd:3.7.3", "store()=etcd:3.6.16", "kube-system/store 3.7.3 -> 3.6.16"},
		"the label is lost on the way":        {"etcd=etcd:3.7.3 kube-apiserver=a", "etcd()=etcd:3.6.16 kube-apiserver=a", "kube-system/etcd 3.7.3 -> 3.6.16"},
		"an image that is only called alike":  {"store()=a.example/etcd-backup:3.7.3", "store()=a.example/etcd-backup:3.6.16", ""},
		"under another name":                  {"etcd=etcd:3.7.3", "main(etcd)=etcd:3.6.16", "kube-system/etcd 3.7.3 -> kube-system/main 3.6.16"},
		"a second one comes":                  {"etcd=etcd:3.7.3", "etcd=etcd:3.7.3 events(etcd)=etcd:3.6.16", ""},
		"one of two goes":                     {"etcd=etcd:3.7.3 events(etcd)=etcd:3.6.16", "events(etcd)=etcd:3.6.16", ""},
		"two change places":                   {"a(etcd)=etcd:3.7.3 b(etcd)=etcd:3.6.16", "a(etcd)=etcd:3.6.16 b(etcd)=etcd:3.7.3", "kube-system/a 3.7.3 -> 3.6.16"},
		"there was none":                      {"", "etcd=etcd:3.6.16", ""},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: node(t, tt.before), After: node(t, tt.after)}, nodeselect.EtcdVersion, nonEmpty(tt.want)...)
		})
	}
}

func TestARefusedEtcdIsToldItsWay(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"a minor down": {"3.7.3", "3.6.16", "if none does, first enable the downgrade on the cluster (etcdctl downgrade enable 3.6)"},
		"two down":     {"3.7.3", "3.5.21", "downgrade one minor version at a time, starting with 3.6"},
		"half done":    {"3.7.3", "3.6.16", "if a member still runs 3.6 (see `perch etcd status`), the data has not been converted, so only override"},
		"a major":      {"3.7.3", "4.0.0", "restore a snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			got := Check(Change{Before: node(t, "etcd=etcd:"+tt.before), After: node(t, "etcd=etcd:"+tt.after)})
			if len(got) != 1 || !strings.Contains(got[0].Reason, tt.want) {
				t.Errorf("got %v", got)
			}
		})
	}
}
