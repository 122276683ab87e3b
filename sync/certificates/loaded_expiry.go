package certificates

import (
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// FindExpiry returns when the first certificate that a Pod has loaded expires. It returns zero if that is unknown, as it is if a
// file was replaced before perch saw it.
func (u Usage) FindExpiry(pod string) (expiry time.Time) {
	for _, file := range u[pod].Files {
		if file.Loaded.SHA256 == "" {
			return time.Time{}
		}
		expiry = wait.Earliest(expiry, file.Loaded.NotAfter)
	}
	return expiry
}
