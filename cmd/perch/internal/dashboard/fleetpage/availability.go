package fleetpage

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// How much is kept about outages of the cluster.
const (
	keepGaps  = 24 * time.Hour
	maxGaps   = 500 // some tens of KiB; without the oldest, Watching begins later
	maxReason = 300
)

// unobserved is the time between two polls after which there is a gap: the machine slept, or its clock was set.
const unobserved = 3 * time.Minute

// availability says when the cluster answered.
type availability struct {
	Time     time.Time  `json:"time"`               // this machine's clock, which a browser compares with its own
	Watching time.Time  `json:"watching"`           // since when there are records
	Asked    *time.Time `json:"asked,omitempty"`    // last poll
	Answered *time.Time `json:"answered,omitempty"` // last answer: how old the report is
	Error    string     `json:"error,omitempty"`    // of the last poll
	Gaps     []outage   `json:"gaps"`               // of the last day, the oldest first
}

// outage is a time without answers: from the first failed poll to the next good one.
type outage struct {
	From   time.Time  `json:"from"`
	To     *time.Time `json:"to,omitempty"`     // nil: it goes on
	Reason string     `json:"reason"`           // the last error
	Unseen bool       `json:"unseen,omitempty"` // there was no poll
}

func (a *availability) record(began, ended time.Time, err error) {
	open := len(a.Gaps) > 0 && a.Gaps[len(a.Gaps)-1].To == nil
	if a.Asked != nil && !open && began.Sub(*a.Asked) > unobserved {
		a.Gaps = append(a.Gaps, outage{From: *a.Asked, To: &began, Unseen: true, Reason: "there was no poll: was this machine asleep?"})
	}
	a.Asked = &began
	if err != nil {
		a.Error = sanitize.Message(err.Error(), maxReason)
		if !open {
			a.Gaps = append(a.Gaps, outage{From: began})
		}
		a.Gaps[len(a.Gaps)-1].Reason = a.Error
	} else {
		a.Answered, a.Error = &ended, ""
		if open {
			a.Gaps[len(a.Gaps)-1].To = &ended
		}
	}
	a.prune(ended)
}

// prune drops what is older than a day. Above the limit it drops the oldest outages, and moves the beginning of the
// records.
func (a *availability) prune(now time.Time) {
	if first := now.Add(-keepGaps); a.Watching.Before(first) {
		a.Watching = first
	}
	for len(a.Gaps) > maxGaps {
		a.Watching = *a.Gaps[0].To
		a.Gaps = a.Gaps[1:]
	}
	a.Gaps = slices.DeleteFunc(a.Gaps, func(g outage) bool { return g.To != nil && g.To.Before(a.Watching) })
}

// snapshot returns a copy that later polls do not change.
func (a availability) snapshot() availability {
	a.Time, a.Gaps = time.Now(), slices.Clone(a.Gaps)
	return a
}
