package testbed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

const (
	statusTimeout = 20 * time.Second
	// minRetryInterval gives the nodes the time to act on a retry, so that one backoff is counted once.
	minRetryInterval = 30 * time.Second
)

// Status holds the fields of `perch status -o json` by which the operator decides on the next step.
type Status struct {
	State              string
	Confirmed          struct{ Commit string }
	InFlight           *json.RawMessage
	Rejected, Deferred []Rejection
	Regression         *json.RawMessage
	Maintenance        *json.RawMessage
	Waits              struct{ Reason string }
	LastSync           struct {
		Outcome, Error string
		Restart        *json.RawMessage
		Warnings       []Warning
	}
}

// Rejection is a commit that a node has rolled back, or whose rehearsal has failed.
type Rejection struct{ Commit, Reason string }

// Warning is a problem that an agent reports.
type Warning struct{ Kind, Message string }

// Retries lists the reasons for which the operator has run `perch retry`.
type Retries struct {
	// Backoffs would have ended by themselves.
	Backoffs    []string
	WrongBlocks []WrongBlock

	last time.Time
}

// WrongBlock has kept a good commit from the nodes until a person intervened.
type WrongBlock struct {
	Commit, Reason string
	// IsSuspicion is true if a Pod has failed after the commit was confirmed.
	IsSuspicion bool
}

// ReadStatus asks the agent's socket, which takes much less CPU time than `perch status`.
func (m *Machine) ReadStatus(ctx context.Context) (status Status, err error) {
	err = m.callAgent(ctx, http.MethodGet, "/v1/status", &status)
	return status, err
}

// Query decodes the JSON output of a command. It ignores the exit code, with which perch also describes the node.
func (m *Machine) Query(ctx context.Context, command string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	output, err := m.Run(ctx, "exec "+command+" 2> /dev/null")
	if decodeErr := json.Unmarshal([]byte(output), result); decodeErr != nil {
		return errors.Join(err, fmt.Errorf("decode the output of %q on %s: %w", command, m.Name, decodeErr))
	}
	return nil
}

// AwaitRollout waits until all machines are idle at the last of some good commits. Once the fault has ended, it takes the runbook's
// steps for a node that has given up on one of them.
func (b *Testbed) AwaitRollout(ctx context.Context, commits ...string) error {
	return Await(ctx, func() error {
		var errs []error
		for _, m := range b.Machines {
			status, err := m.ReadStatus(ctx)
			if err == nil {
				err = status.checkRuns(commits[len(commits)-1])
				if err != nil && !b.IsFaulty.Load() {
					err = errors.Join(err, b.retry(ctx, m, status, commits))
				}
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", m.Name, err))
			}
		}
		return errors.Join(errs...)
	})
}

// AwaitIdle waits until all machines are idle at the newest commit.
func (b *Testbed) AwaitIdle(ctx context.Context) error {
	head, err := b.RunInClone(ctx, "git rev-parse HEAD")
	if err != nil {
		return err
	}
	return b.AwaitRollout(ctx, strings.TrimSpace(head))
}

func (s Status) checkRuns(commit string) error {
	isIdle := s.InFlight == nil && s.Maintenance == nil && s.LastSync.Restart == nil
	switch {
	case !isIdle || s.Confirmed.Commit != commit:
		return fmt.Errorf("not idle at commit %.12s: %s %s %s", commit, s.LastSync.Outcome, s.LastSync.Error, s.Waits.Reason)
	case s.Regression != nil:
		return fmt.Errorf("commit %.12s is suspect", commit)
	}
	return nil
}

// FindRejection returns the reason for which the node has blocked or deferred one of some commits.
func (s Status) FindRejection(commits ...string) (reason string, isBlocked bool) {
	isWanted := func(r Rejection) bool { return slices.Contains(commits, r.Commit) }
	if i := slices.IndexFunc(s.Rejected, isWanted); i >= 0 {
		return s.Rejected[i].Reason, true
	}
	if i := slices.IndexFunc(s.Deferred, isWanted); i >= 0 {
		return s.Deferred[i].Reason, false
	}
	return "", false
}

// retry ends a backoff, a block or the suspicion of a good commit.
func (b *Testbed) retry(ctx context.Context, m *Machine, status Status, commits []string) error {
	reason, isBlocked := status.FindRejection(commits...)
	isSuspicion := reason == "" && status.Regression != nil
	if isSuspicion {
		reason, isBlocked = "a Pod is failing after the commit: "+string(*status.Regression), true
	}
	if reason == "" || status.State == "Changing" || time.Since(b.Retries.last) < minRetryInterval {
		return nil
	}
	b.Retries.last = time.Now()
	reason = m.Name + ": " + reason
	if !isBlocked {
		b.Timeline.Add(timeline.Job, "perch retry ends the backoff of %s", reason)
		b.Retries.Backoffs = append(b.Retries.Backoffs, reason)
		_, err := m.Run(ctx, "perch retry")
		return err
	}
	b.Timeline.Add(timeline.Job, "perch retry unblocks a good commit on %s", reason)
	if block := (WrongBlock{Commit: commits[0], Reason: reason, IsSuspicion: isSuspicion}); !slices.Contains(b.Retries.WrongBlocks, block) {
		b.Retries.WrongBlocks = append(b.Retries.WrongBlocks, block)
	}
	if !m.IsNode {
		_, err := m.Run(ctx, "perch retry")
		return err
	}
	_, err := b.RunInClone(ctx, `perch retry --fleet --reason "the commit is good"`)
	return err
}
