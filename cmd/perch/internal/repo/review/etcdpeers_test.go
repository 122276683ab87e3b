package review

import "testing"

func TestEngine_WarnsAboutADroppedPeerPort(t *testing.T) {
	const subject = "kube-system/etcd peer port 2380 -> 2480"
	member := func(port string) string {
		return newPod("etcd", "3.6.11", "--listen-peer-urls=https://192.0.2.21:"+port)
	}
	for override, warning := range map[string]string{"": subject, "\noverrides: [{guard: EtcdQuorum, of: " + subject + "}]": ""} {
		report := reviewFiles(t, Options{}, newTree(oneNode, member("2380")), newTree(oneNode+override, member("2480")))
		expectFinding(t, report.Refusals, "")
		expectFinding(t, report.Warnings, warning)
	}
}
