//go:build package

package packages

import (
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/released"
)

func TestPackage_UpgradesTheLastRelease(t *testing.T) {
	deb := findReleasedPackage(t, released.BuildPackages(t, ""), "*.deb")
	r := newRig(t)
	r.scene("the released package applies a commit", func(r *rig) {
		r.followAgent()
		r.install(deb)
		followed(r)
	})
	r.scene("it updates etcd, and rolls back a bad commit", changed)
	r.scene("it changes another Pod", func(r *rig) {
		r.git.Edit("node/web.yaml", "--note=1", "--note=2")
		r.commit = r.git.CommitAll("Change the note")
		r.until(time.Minute, "the commit is confirmed", func() bool { return r.confirmed(r.commit) })
	})
	r.scene("the upgrade restarts no Pod", upgraded)
	r.scene("the agent runs in the sandbox of the new unit", (*rig).reallyConfined)
}
