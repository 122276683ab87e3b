package checks

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

const (
	// reactionTime is how long a service must have been down for perch to know. A fault may strike between its check and its write.
	reactionTime = 5 * time.Second
	// maxProbeGap is the longest time between two successes of a working service.
	maxProbeGap = 2 * time.Second
	// maxPeerWait is how long a node waits for another API server (docs/rollouts.md, "API servers restart one at a time").
	maxPeerWait = 10 * time.Minute

	timeFormat = "15:04:05.0"
)

// CheckStops returns an error for each stop since a time that has ended a working etcd member that the quorum needed, or the last
// working API server. The exceptions are those of the manual.
func CheckStops(h traffic.History, since time.Time) error {
	var errs []error
	for _, stop := range h.Stops {
		services := h.ListServices(stop.Service.Kind)
		wasWorking := stop.Time.Sub(h.FindLastSuccess(stop.Service, stop.Time)) <= maxProbeGap
		if stop.Time.Before(since) || !wasWorking || len(services) == 1 { // The only one cannot change without an outage.
			continue
		}
		missing := slices.DeleteFunc(slices.Clone(services), func(s traffic.Service) bool { return s == stop.Service || !isMissing(h, s, stop.Time) })
		remaining := len(services) - len(missing) - 1
		switch {
		case stop.Service.Kind == traffic.Member && remaining <= len(services)/2:
			errs = append(errs, fmt.Errorf("at %s, perch stopped %s, which the quorum needed without %s", stop.Time.Format(timeFormat), stop.Service, missing[0]))
		case stop.Service.Kind == traffic.APIServer && remaining == 0 && !stop.IsRollback && !hasWaitedForPeers(h, missing, stop.Time):
			errs = append(errs, fmt.Errorf("at %s, perch stopped %s, which was the last working one", stop.Time.Format(timeFormat), stop.Service))
		}
	}
	return errors.Join(errs...)
}

// isMissing reports whether perch could know at a time that a service is down, or is about to be because perch has just stopped it.
func isMissing(h traffic.History, service traffic.Service, at time.Time) bool {
	isBeingStopped := slices.ContainsFunc(h.Stops, func(s traffic.Stop) bool {
		return s.Service == service && !s.Time.After(at) && at.Sub(s.Time) < reactionTime
	})
	lastSuccess := h.FindLastSuccess(service, at)
	return at.Sub(lastSuccess) > reactionTime || (isBeingStopped && !hasReturned(h, service, at))
}

// hasReturned reports whether a service works again after a gap within the reaction time, as a member that restarts quickly does.
func hasReturned(h traffic.History, service traffic.Service, at time.Time) bool {
	for last := h.FindLastSuccess(service, at); at.Sub(last) < reactionTime; {
		previous := h.FindLastSuccess(service, last.Add(-time.Nanosecond))
		if last.Sub(previous) > maxProbeGap {
			return true
		}
		last = previous
	}
	return false
}

func hasWaitedForPeers(h traffic.History, peers []traffic.Service, at time.Time) bool {
	return !slices.ContainsFunc(peers, func(s traffic.Service) bool { return at.Sub(h.FindLastSuccess(s, at)) < maxPeerWait })
}
