package fleetpage

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	// gapRetention is how long outages are kept.
	gapRetention = 24 * time.Hour
	// maxGaps limits the recorded outages to a few tens of KiB.
	maxGaps = 500
	// maxReasonBytes limits the length of a recorded error message.
	maxReasonBytes = 300
	// maxPollInterval is the longest expected time between two polls. A longer interval means that the machine was
	// suspended or its clock was changed, and is recorded as a gap.
	maxPollInterval = 3 * time.Minute
)

// availability records when the cluster was reachable.
type availability struct {
	// Time is the current time on this machine. Browsers use it to correct for clock skew.
	Time time.Time `json:"time"`
	// StartTime is the start of the period that the records cover.
	StartTime time.Time `json:"watching"`
	// LastPollTime is when the most recent poll started.
	LastPollTime *time.Time `json:"asked,omitempty"`
	// LastResponseTime is when the cluster last responded, and therefore indicates the age of the report.
	LastResponseTime *time.Time `json:"answered,omitempty"`
	// Error is the error of the most recent poll, if it failed.
	Error string `json:"error,omitempty"`
	// Gaps lists the outages within gapRetention, oldest first.
	Gaps []outage `json:"gaps"`
}

// outage is the period from a failed poll to the next successful one.
type outage struct {
	From time.Time `json:"from"`
	// To is nil while the outage is ongoing.
	To *time.Time `json:"to,omitempty"`
	// Reason is the most recent error.
	Reason string `json:"reason"`
	// Unobserved is true if the cluster was not polled during the period.
	Unobserved bool `json:"unseen,omitempty"`
}

// recordPoll records the result of a poll that ran from start to end.
func (a *availability) recordPoll(start, end time.Time, err error) {
	inOutage := len(a.Gaps) > 0 && a.Gaps[len(a.Gaps)-1].To == nil
	missedPolls := a.LastPollTime != nil && start.Sub(*a.LastPollTime) > maxPollInterval
	if missedPolls && !inOutage {
		a.Gaps = append(a.Gaps, outage{From: *a.LastPollTime, To: &start, Unobserved: true, Reason: "not polled; this machine may have been suspended"})
	}
	a.LastPollTime = &start
	if err != nil {
		a.Error = sanitize.Message(err.Error(), maxReasonBytes)
		if !inOutage {
			a.Gaps = append(a.Gaps, outage{From: start})
		}
		a.Gaps[len(a.Gaps)-1].Reason = a.Error
	} else {
		a.LastResponseTime = &end
		a.Error = ""
		if inOutage {
			a.Gaps[len(a.Gaps)-1].To = &end
		}
	}
	a.prune(end)
}

// prune drops outages that are older than gapRetention or exceed maxGaps, and advances StartTime accordingly.
func (a *availability) prune(now time.Time) {
	if cutoff := now.Add(-gapRetention); a.StartTime.Before(cutoff) {
		a.StartTime = cutoff
	}
	for len(a.Gaps) > maxGaps {
		a.StartTime = *a.Gaps[0].To
		a.Gaps = a.Gaps[1:]
	}
	a.Gaps = slices.DeleteFunc(a.Gaps, func(g outage) bool { return g.To != nil && g.To.Before(a.StartTime) })
}

// snapshot returns a copy that is not affected by later polls.
func (a availability) snapshot() availability {
	a.Time = time.Now()
	a.Gaps = slices.Clone(a.Gaps)
	return a
}
