package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func newComponentPod(name, tag, flags string) *corev1.Pod {
	container := corev1.Container{Name: name, Image: "registry.k8s.io/" + name + ":" + tag, Command: append([]string{name}, strings.Fields(flags)...)}
	return &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}
}

func TestCheckGracefulSettings(t *testing.T) {
	const (
		shutdown = " --shutdown-delay-duration=3s --shutdown-watch-termination-grace-period=2s"
		members  = "--etcd-servers=https://192.0.2.1:2379,https://192.0.2.2:2379"
		gate     = "--feature-gates=" + ReleaseLeaseGate
	)
	topology := Topology{IsMultiNode: true, EtcdMembers: 2, EtcdURLs: []string{"https://192.0.2.1:2379", "https://192.0.2.2:2379"}}
	server := func(flags string) *corev1.Pod { return newComponentPod(APIServer, "v1.37.2", flags) }
	manager := func(tag, flags string) *corev1.Pod { return newComponentPod(ControllerManager, tag, flags) }
	shortLived := server(members + shutdown)
	shortLived.Spec.TerminationGracePeriodSeconds = new(int64(5))
	for name, c := range map[string]struct {
		pod  *corev1.Pod
		want string
	}{
		"all settings":                    {server(members + shutdown), ""},
		"no delay":                        {server(members + " --shutdown-watch-termination-grace-period=2s"), "add --shutdown-delay-duration=3s,"},
		"an explicit zero":                {server(members + shutdown + " --shutdown-delay-duration=0s"), ""},
		"a short grace period":            {shortLived, "need 5 s, but the kubelet kills it after 5 s"},
		"a delay beyond the default":      {server(members + shutdown + " --shutdown-delay-duration=1m --shutdown-send-retry-after"), "need 64 s, but the kubelet kills it after 30 s"},
		"the local member":                {server("--etcd-servers=https://[::1]:2379" + shutdown), "lists 1 of 2 etcd members"},
		"a removed member":                {server("--etcd-servers=https://192.0.2.1:2379,https://192.0.2.9:2379" + shutdown), members},
		"a repeated --etcd-servers":       {server("--etcd-servers=https://127.0.0.1:2379 --etcd-servers=https://192.0.2.2:2379" + shutdown), ""},
		"a member by its name":            {server("--etcd-servers=https://192.0.2.1:2379,https://cp-2.example:2379" + shutdown), ""},
		"an external etcd":                {server("--etcd-servers=https://etcd.example:2379" + shutdown), ""},
		"flags from the node":             {server("$(FLAGS)"), ""},
		"the gate":                        {manager("v1.36.0", gate+"=true"), ""},
		"no gate":                         {manager("v1.35.0", "--emulated-version=1.34"), ""},
		"the gate before 1.36":            {manager("v1.35.9", gate+"=false --feature-gates=Other=true"), "requires 1.36"},
		"the gate with a prefix":          {manager("v1.35.9", "--feature-gates=kube:Other=true,kube:"+ReleaseLeaseGate+"=true"), "requires 1.36"},
		"the gate in an emulation":        {manager("v1.37.2", gate+"=true --emulated-version=kube=1.36"), "unsupported"},
		"a disabled gate in an emulation": {manager("v1.37.2", gate+"=false --emulated-version=1.36"), ""},
		"the gate in an older emulation":  {manager("v1.36.3", gate+"=true --emulated-version=1.35"), "does not start"},
		"the binary's own version":        {manager("v1.37.2", gate+"=true --emulated-version=1.37"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			problems := CheckGracefulSettings([]*corev1.Pod{c.pod}, topology)
			if len(problems) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(problems), c.want) {
				t.Errorf("problems: %v, want %q", problems, c.want)
			}
			if problems := CheckGracefulSettings([]*corev1.Pod{c.pod}, Topology{EtcdMembers: 1}); len(problems) > 0 {
				t.Errorf("problems on a single node: %v", problems)
			}
		})
	}
}

func TestInferTopology(t *testing.T) {
	// Each entry of peers is the --initial-cluster of one node.
	infer := func(listen, advertise string, peers ...string) Topology {
		var nodes [][]*corev1.Pod
		for i, initialCluster := range peers {
			flags := "--listen-client-urls=" + listen + " --advertise-client-urls=" + advertise + " --initial-cluster=" + initialCluster
			nodes = append(nodes, []*corev1.Pod{
				newComponentPod(Etcd, "3.6.16-0", "--listen-client-urls=https://0.0.0.0:4002 --advertise-client-urls=https://events.example:4002"),
				newComponentPod(Etcd, "3.6.16-0", strings.ReplaceAll(flags, "NUMBER", fmt.Sprint(i+1))),
				newComponentPod(APIServer, "v1.37.2", "--etcd-servers=https://127.0.0.1:2379"),
			})
		}
		return InferTopology(append(nodes, nil))
	}
	const own = "https://192.0.2.NUMBER:2379"
	both := Topology{true, 2, []string{"https://192.0.2.1:2379", "https://192.0.2.2:2379"}}
	for name, c := range map[string]struct{ got, want Topology }{
		"after kubeadm join":        {infer(own, own, "a", "a,b"), both},
		"after kubeadm upgrade":     {infer(own, own, "a", "b"), both},
		"a wildcard listener":       {infer("https://0.0.0.0:2379", own, "a", "a,b"), both},
		"a listener elsewhere":      {infer("https://198.51.100.NUMBER:2379", own, "a", "a,b"), Topology{true, 2, nil}},
		"the downward API":          {infer("https://$(IP):2379", "https://$(IP):2379", "a", "a,b"), Topology{true, 2, nil}},
		"one URL for all members":   {infer("https://0.0.0.0:2379", "https://etcd.example:2379", "a", "a,b"), Topology{true, 2, nil}},
		"one node":                  {infer(own, own, "a"), Topology{false, 1, both.EtcdURLs[:1]}},
		"two clusters":              {infer(own, own, "a", "a,b", "c", "c,d"), Topology{IsMultiNode: true}},
		"many single-node clusters": {infer(own, own, strings.Fields("a b c d e f g h")...), Topology{}},
	} {
		if c.got.IsMultiNode != c.want.IsMultiNode || c.got.EtcdMembers != c.want.EtcdMembers || !slices.Equal(c.got.EtcdURLs, c.want.EtcdURLs) {
			t.Errorf("%s: got %+v, want %+v", name, c.got, c.want)
		}
	}
}
