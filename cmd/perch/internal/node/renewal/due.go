package renewal

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"math"
	"time"
)

// isDue reports whether the version in the backup is due.
func (r *runner) isDue(t *target) bool {
	return !time.Now().Before(findDueTime([]*x509.Certificate{t.before.leaf}, r.Node))
}

func (r *runner) findNextDueTime(targets []*target) time.Time {
	var leaves []*x509.Certificate
	for _, t := range targets {
		leaves = append(leaves, t.current.leaf)
	}
	return findDueTime(leaves, r.Node)
}

// findDueTime returns when the first of the certificates is due on a node, or zero if there are none.
//
// The lead time is between an eighth and a sixth of the lifetime, or of a year if that is shorter. That is before the agent's
// warning at a tenth or 30 days, and leaves time for a monthly maintenance window. A certificate that is valid for 30 days or
// more is due at least a day before its final period, so that a short outage of the API server cannot weaken it.
func findDueTime(leaves []*x509.Certificate, node string) (due time.Time) {
	sum := sha256.Sum256([]byte(node))
	position := float64(binary.BigEndian.Uint32(sum[:])) / math.MaxUint32
	for _, c := range leaves {
		lifetime := min(c.NotAfter.Sub(c.NotBefore), defaultLifetime)
		leadTime := lifetime/8 + time.Duration(position*float64(lifetime/6-lifetime/8))
		if lifetime >= 30*day {
			leadTime = max(leadTime, finalPeriod+day+time.Duration(position*float64(day)))
		}
		if at := c.NotAfter.Add(-leadTime).Truncate(time.Second); due.IsZero() || at.Before(due) {
			due = at
		}
	}
	return due
}
