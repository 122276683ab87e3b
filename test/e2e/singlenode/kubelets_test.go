//go:build e2e

package singlenode

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// TestKubelets_RollOutAndBack covers the supported kubelets that the other tests do not run.
func TestKubelets_RollOutAndBack(t *testing.T) {
	for _, kubelet := range []string{"1.32", "1.33", "1.35", "1.36"} {
		t.Run(kubelet, func(t *testing.T) {
			r, s := startKubeadmStack(t, node.Options{Name: "kubelet-" + strings.ReplaceAll(kubelet, ".", "-"), Kubelet: kubelet})
			r.wantVersions(kubelet, "2.4")

			r.sub("Adoption", s.testAdoption)
			r.sub("FlagChange", s.testFlagChange)
			r.sub("UpdateInPlace", s.testUpdateInPlace)
			r.sub("BadFlag", s.testBadFlag)
		})
	}
}

// testFlagChange checks a change that replaces the API server's Pod.
func (s kubeadmStack) testFlagChange(r *rig) {
	// The flag also shortens the API server restarts of the following subtests.
	const flag = "--shutdown-watch-termination-grace-period=2s"
	r.addFlag(apiserverFile, "kube-apiserver", flag)
	r.start()
	began := time.Now()
	commit := r.pushed("Shorten API server restarts")
	r.until(4*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })

	s.reportDowntime(r, "flag change", began)
	r.allReady()
	if command := r.pods()["kube-apiserver"].Spec.Containers[0].Command; !slices.Contains(command, flag) {
		r.Errorf("the API server runs without %s: %q", flag, command)
	}
}
