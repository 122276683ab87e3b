package manifestdir

import (
	"time"

	"github.com/perch-gitops/perch/render"
)

// ScanOf is what a scan of a folder with these manifests returns.
func ScanOf(manifests map[string]render.Manifest) Scan { return Scan{manifests: manifests} }

// SettlesIn has a file count as settled after another time, until the returned func is called.
func SettlesIn(after time.Duration) func() {
	usually := settleDelay
	settleDelay = after
	return func() { settleDelay = usually }
}
