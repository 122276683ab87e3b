package health

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestWhereAPodsProbesGo(t *testing.T) {
	for _, c := range []struct {
		name, nodeIP, podIP string
		hostNetwork         bool
		want                string // empty: an error
	}{
		{name: "a Pod of its own network: to its address", nodeIP: "192.0.2.1", podIP: "10.0.0.9", want: "10.0.0.9"},
		{name: "one that has no address yet: nowhere", nodeIP: "192.0.2.1"},
		{name: "one of the host's network: to the node's address", nodeIP: "192.0.2.1", podIP: "10.0.0.9", hostNetwork: true, want: "192.0.2.1"},
		{name: "which may not be known", hostNetwork: true, want: "127.0.0.1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newTestNode(t, nil, &runtime{ip: c.podIP}, Config{NodeIP: c.nodeIP})
			got, err := n.probeAddress(t.Context(), &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: c.hostNetwork}}, "s")
			if got != c.want || (err == nil) != (c.want != "") {
				t.Errorf("%q, %v, want %q", got, err, c.want)
			}
		})
	}
}
