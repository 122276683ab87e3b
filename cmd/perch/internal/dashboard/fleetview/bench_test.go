package fleetview

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/sync/fleet"
)

// All of a large group wait. The page and --watch read that every few seconds.
func BenchmarkAThousandNodesThatWait(b *testing.B) {
	f := fleet.Fleet{Time: noon}
	for i := range 1000 {
		f.Members = append(f.Members, member(fmt.Sprint("n-", i), "cp", nil))
	}
	for b.Loop() {
		NewReport(f)
	}
}
