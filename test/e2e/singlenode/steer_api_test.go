//go:build e2e

package singlenode

import (
	"context"
	"encoding/json"
	"math"
	"strings"
	"time"
)

// apiServerIsRolledBack rolls a control plane back while its API server is being replaced, and reads in the history for how long that was
// away: at the first end, and at the second.
func apiServerIsRolledBack(r *rig) {
	s := &steered{rig: r}
	before, good := r.manifests(), s.disk().Confirmed
	same := s.same("etcd", "app")
	r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", "--event-ttl=2h")
	r.start()
	commit := r.pushed("a flag that nobody likes")
	r.written("kube-apiserver.yaml", before)
	downtime := r.downtime()
	r.until(time.Minute, "the API server is away", func() bool { return r.n.APIServerReady(r.Context()) != nil })
	s.up()
	ended := s.begin("rollback", "--reason", "nobody likes it")
	r.until(3*time.Minute, "the API server answers again", func() bool { return r.n.APIServerReady(r.Context()) == nil })
	if code, said := ended(); code != 0 || !strings.Contains(said, "and be held there") {
		r.Fatalf("exit code %d: %s", code, said)
	}
	total, times := downtime()
	state := s.disk()
	if state.InFlight != nil || *state.Confirmed != *good || len(state.Rejected)+len(state.Deferred) > 0 {
		r.Fatalf("after the rollback: %s", s.summary())
	}
	r.apiServerAnswers()
	apiServer := s.same("kube-apiserver")
	s.must(4, "nobody likes it", "sync", "--wait")
	s.restart()
	s.must(4, "nobody likes it", "sync", "--wait")
	s.toldAway(commit, total, times)
	r.git.Revert()
	s.must(0, "released", "release", "--wait")
	apiServer()
	same()
}

// downtime watches the API server until what it returns is called, which says for how long it was away in all, and how many times.
func (r *rig) downtime() (stop func() (total time.Duration, times int)) {
	var total time.Duration
	var times int
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for gone := (time.Time{}); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			asked, err := time.Now(), r.n.APIServerReady(r.Context())
			switch {
			case err != nil && gone.IsZero():
				gone = asked
			case err == nil && !gone.IsZero():
				total, times, gone = total+time.Since(gone), times+1, time.Time{}
			}
		}
	}()
	r.Cleanup(func() { cancel(); <-done })
	return func() (time.Duration, int) { cancel(); <-done; return total, times }
}

// toldAway checks what the history tells of a change that was rolled back: by whom, and for how long the API server was away. Who asks once in a while
// may be wrong by some seconds each time.
func (s *steered) toldAway(commit string, seen time.Duration, times int) {
	s.Helper()
	_, said := s.rig.perch("history", "-o", "json")
	var told struct {
		Revisions []struct {
			Commit, Outcome, Reason string
			Blamed                  bool
			Away                    *struct {
				TotalSeconds, LongestSeconds float64
				Partly                       bool
			}
		}
	}
	if err := json.Unmarshal([]byte(said), &told); err != nil || len(told.Revisions) == 0 {
		s.Fatalf("%v: %s", err, said)
	}
	last := told.Revisions[0]
	if last.Commit != commit || last.Outcome != "RolledBack" || last.Blamed || !strings.Contains(last.Reason, "an operator requested") {
		s.Errorf("history tells %+v", last)
	}
	if last.Away == nil || last.Away.Partly || times == 0 || math.Abs(last.Away.TotalSeconds-seen.Seconds()) > 5*float64(times) || last.Away.TotalSeconds < last.Away.LongestSeconds {
		s.Errorf("the API server was away %d times, for %s, and history tells %+v", times, seen, last.Away)
	}
	s.perch("history")
}
