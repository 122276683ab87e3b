package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

const slow = time.Second

// Stream is what became of the requests of a kind.
type Stream struct {
	Answered   int
	Failures   []Incident
	Slow       []Incident    // answered after a second or more
	LongestGap time.Duration // between two answers

	lastAnswer time.Time
}

// Incident is a request that failed or took long.
type Incident struct {
	At    time.Time // it began
	Took  time.Duration
	Error error // nil if it was slow
}

func (s *Stream) note(begin time.Time, err error) {
	now := time.Now()
	incident := Incident{begin, now.Sub(begin), err}
	if err != nil {
		s.Failures = append(s.Failures, incident)
		return
	}
	s.Answered++
	if incident.Took >= slow {
		s.Slow = append(s.Slow, incident)
	}
	if !s.lastAnswer.IsZero() {
		s.LongestGap = max(s.LongestGap, now.Sub(s.lastAnswer))
	}
	s.lastAnswer = now
}

// FailureRate is the share of the requests that failed.
func (s *Stream) FailureRate() float64 {
	return float64(len(s.Failures)) / float64(max(1, s.Answered+len(s.Failures)))
}

func (s *Stream) describe(name string, c *Cluster) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-6s %d answered, %d failed (%.2f%%), %d took a second or more, longest gap %.1f s\n",
		name, s.Answered, len(s.Failures), 100*s.FailureRate(), len(s.Slow), s.LongestGap.Seconds())
	for _, outage := range outages(s.Failures) {
		first, last := outage[0], outage[len(outage)-1]
		fmt.Fprintf(&b, "%+7.1fs to %+7.1fs %d %s failed, the last: %v\n",
			c.at(first.At), c.at(last.At.Add(last.Took)), len(outage), name, cause(last.Error))
	}
	if len(s.Slow) > 0 {
		slowest := slices.MaxFunc(s.Slow, func(a, b Incident) int { return cmp.Compare(a.Took, b.Took) })
		fmt.Fprintf(&b, "%+7.1fs the slowest of the %s took %.1f s\n", c.at(slowest.At), name, slowest.Took.Seconds())
	}
	return b.String()
}

// cause is an error without the URL.
func cause(err error) error {
	if inner := (*url.Error)(nil); errors.As(err, &inner) {
		return inner.Err
	}
	return err
}

// outages puts those together that followed one another.
func outages(failures []Incident) [][]Incident {
	var all [][]Incident
	for _, f := range failures {
		if n := len(all) - 1; n >= 0 {
			before := all[n][len(all[n])-1]
			if f.At.Sub(before.At.Add(before.Took)) < 2*pace {
				all[n] = append(all[n], f)
				continue
			}
		}
		all = append(all, []Incident{f})
	}
	return all
}
