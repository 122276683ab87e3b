package checks

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

const (
	// maxFailureDuration covers the move of the virtual address, or an election in etcd, on a busy machine.
	maxFailureDuration = 20 * time.Second
	// minRecoveryDuration covers a boot, or the restart of the member that a quorum needs.
	minRecoveryDuration = 90 * time.Second
)

// Period is a span of time.
type Period struct{ Start, End time.Time }

// Duration returns the length of the period.
func (p Period) Duration() time.Duration { return p.End.Sub(p.Start) }

// CheckClients returns an error if writes to a cluster with several API servers have kept failing since a time, outside of a fault and
// the recovery from it. A long fault may take as long to recover from, because the kubelet doubles the delay of each restart.
func CheckClients(h traffic.History, since time.Time, fault Period) error {
	if len(h.ListServices(traffic.APIServer)) == 1 {
		return nil
	}
	recovered := fault.End.Add(max(minRecoveryDuration, fault.Duration()))
	var series Period
	for _, failure := range h.FailedWrites {
		if isExcused := failure.After(fault.Start) && failure.Before(recovered); isExcused || failure.Before(since) {
			continue
		}
		if failure.Sub(series.End) > reactionTime {
			series.Start = failure
		}
		if series.End = failure; series.Duration() > maxFailureDuration {
			return fmt.Errorf("from %s, writes kept failing for more than %s outside of the fault", series.Start.Format(timeFormat), maxFailureDuration)
		}
	}
	return nil
}
