//go:build e2e

package singlenode

import (
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// TestSafeguards_OnOneControlPlane runs the parts of the tests of rehearsals, backups and checks that every change has to pass. They
// need the whole machine, so they share the time in which a control plane starts.
func TestSafeguards_OnOneControlPlane(t *testing.T) {
	r, s := newStage(t, node.Options{Name: "safeguards"})
	r.sub("LoadBalancer", s.adoptWithLoadBalancer)
	r.sub("Mistakes", s.testMistakes)
	s.reset(r)
	r.edit("node/kustomization.yaml", "- ../haproxy\n", "") // A backup would warn about the libraries that it mounts.
	r.sub("GoodBackup", addBackups(t, r, s).testGoodBackup)
	r.sub("Lockout", s.testLockout)
}
