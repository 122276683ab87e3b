package guard

import (
	"strings"
	"testing"
)

func newControlPlaneNode(running, highest string) ClusterNode {
	versions := Versions{APIServer: running}
	published := &NodeVersions{Running: versions, Desired: versions, Highest: highest}
	return ClusterNode{Name: "cp-2", IsReady: true, IsControlPlane: true, IsInGroup: true, Published: published}
}

func describeVerdict(v ClusterVerdict) string {
	var lines []string
	for _, o := range v.Refusals {
		lines = append(lines, "refused: "+o.Reason)
	}
	for _, o := range v.Delays {
		lines = append(lines, "waits: "+o.Reason)
	}
	for _, warning := range v.Warnings {
		lines = append(lines, "warning: "+warning.String())
	}
	return strings.Join(lines, "\n")
}

func TestCheckCluster(t *testing.T) {
	server := func(version string) Versions { return Versions{APIServer: version} }
	balanced := func(server, client string) Versions {
		return Versions{APIServer: server, RemoteClients: map[string]string{"kube-scheduler": client}}
	}
	unready := newControlPlaneNode("1.35", "")
	unready.IsReady = false
	downgrading := newControlPlaneNode("1.36", "")
	downgrading.Published.Desired = server("1.35")
	queued := downgrading
	downgrading.HoldsSlot = true

	for name, test := range map[string]struct {
		before, after Versions
		other         ClusterNode
		want          string
	}{
		"one minor version ahead is allowed": {server("1.36"), server("1.37"), newControlPlaneNode("1.36", "1.36"), ""},
		"two minor versions ahead wait": {
			server("1.36"), server("1.37"), newControlPlaneNode("1.35", ""), "waits: kube-apiserver 1.37 conflicts with kube-apiserver 1.35 on node cp-2",
		},
		"a lagging node may catch up":           {server("1.34"), server("1.35"), newControlPlaneNode("1.37", "1.37"), ""},
		"an unready node only warns":            {server("1.36"), server("1.37"), unready, "warning: kube-apiserver 1.37 conflicts"},
		"the target of a slot holder counts":    {server("1.36"), server("1.37"), downgrading, "waits: "},
		"the target of a queued node does not":  {server("1.36"), server("1.37"), queued, ""},
		"unknown versions only warn":            {server("1.36"), server("1.37"), ClusterNode{Name: "cp-2", IsReady: true, IsControlPlane: true}, "warning: the version skew with node cp-2"},
		"one step below the highest is allowed": {server("1.37"), server("1.36"), newControlPlaneNode("1.37", "1.37"), ""},
		"two steps below the highest are refused": {
			server("1.36"), server("1.35"), newControlPlaneNode("1.36", "1.37"), "refused: this cluster has run Kubernetes 1.37",
		},
		"an old kubelet on a worker delays an upgrade": {
			server("1.36"), server("1.37"), ClusterNode{Name: "w-1", IsReady: true, KubeletVersion: "v1.33.5"}, "waits: kube-apiserver 1.37 conflicts with kubelet 1.33 on node w-1",
		},
		"a new kubelet on a worker delays a downgrade": {
			server("1.37"), server("1.36"), ClusterNode{Name: "w-1", IsReady: true, KubeletVersion: "v1.37.2"}, "waits: kube-apiserver 1.36 conflicts with kubelet 1.37",
		},
		"a client behind a load balancer waits for all API servers": {
			balanced("1.37", "1.36"), balanced("1.37", "1.37"), newControlPlaneNode("1.36", ""), "waits: kube-scheduler 1.37 conflicts with kube-apiserver 1.36",
		},
		"one commit that changes everything proceeds with a warning": {
			balanced("1.36", "1.36"), balanced("1.37", "1.37"), newControlPlaneNode("1.36", ""), "warning: kube-scheduler 1.37 conflicts",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := describeVerdict(CheckCluster(ClusterChange{Before: test.before, After: test.after, Others: []ClusterNode{test.other}}))
			if !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") || strings.Contains(got, "\n") {
				t.Errorf("verdict is %q, want one line that starts with %q", got, test.want)
			}
		})
	}
}
