//go:build e2efleet

package robustness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/checks"
	"github.com/perch-gitops/perch/test/e2e/robustness/jobs"
	"github.com/perch-gitops/perch/test/e2e/robustness/plan"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

const (
	prepareTimeout = 15 * time.Minute
	// stepTimeout limits the time until a job reaches the step of its fault.
	stepTimeout = 8 * time.Minute
	// finishTimeout limits a job from the end of its fault. The kubelet may delay the start of a container by five minutes.
	finishTimeout = 9 * time.Minute
	// recoveryTimeout limits the time after a job until everything works again.
	recoveryTimeout = 6 * time.Minute
	// warningTimeout is longer than the ten minutes for which crashes count.
	warningTimeout = 13 * time.Minute
)

// run is one cluster with its clients.
type run struct {
	shape    string
	bed      *testbed.Testbed
	recorder *traffic.Recorder
	// isBroken is true if the cluster is in no state for another job.
	isBroken bool
	// fault is the period of the current pair's fault.
	fault checks.Period
}

// play runs a job with its fault, lets the cluster recover, and checks what has happened meanwhile.
func (r *run) play(ctx context.Context, pair plan.Pair) error {
	start := time.Now()
	earlierBlocks := len(r.bed.Retries.WrongBlocks)
	r.fault = checks.Period{}
	r.bed.Timeline.Add(timeline.Job, "the pair %s begins", pair)
	machines := r.bed.FindMachines(pair.Job.Pod)
	env := jobs.Env{Testbed: r.bed, Recorder: r.recorder, Machine: machines[pair.Choice%len(machines)]}
	err := r.runJob(ctx, pair, env)
	if recoveryErr := r.awaitRecovery(ctx); recoveryErr != nil {
		r.isBroken = true
		err = errors.Join(err, fmt.Errorf("the cluster has not recovered: %w", recoveryErr))
	}
	history := r.recorder.History()
	err = errors.Join(err, checks.CheckBlocks(r.bed.Retries.WrongBlocks[earlierBlocks:], r.fault))
	if !pair.Job.IsBad {
		err = errors.Join(err, checks.CheckClients(history, start, r.fault))
	}
	var nodes []string
	for _, m := range r.bed.Machines {
		if m.IsNode {
			nodes = append(nodes, m.Name)
		}
	}
	return errors.Join(err, r.checkWrites(ctx, history.Writes), checks.CheckStops(history, start), checks.CheckVerdicts(history, start, nodes))
}

func (r *run) runJob(ctx context.Context, pair plan.Pair, env jobs.Env) error {
	if pair.Job.Prepare != nil {
		prepareCtx, cancel := context.WithTimeout(ctx, prepareTimeout)
		defer cancel()
		if err := pair.Job.Prepare(prepareCtx, env); err != nil {
			return fmt.Errorf("prepare the job: %w", err)
		}
	}
	jobCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.bed.IsFaulty.Store(true)
	seen := len(r.recorder.ListManifestEvents())
	result := make(chan error, 1)
	startJob := func() { go func() { result <- pair.Job.Run(jobCtx, env) }() }

	faultErr := r.injectFault(ctx, pair, env.Machine, seen, startJob)
	r.bed.IsFaulty.Store(false)
	timer := time.AfterFunc(finishTimeout, func() { cancel(fmt.Errorf("timed out %s after the fault", finishTimeout)) })
	defer timer.Stop()
	if err := <-result; err != nil {
		r.bed.Timeline.Add(timeline.Job, "the job has failed: %v", err)
		return errors.Join(faultErr, fmt.Errorf("the job has not finished: %w", err))
	}
	r.bed.Timeline.Add(timeline.Job, "the job has finished")
	return faultErr
}

// injectFault starts the job, and returns when the fault has ended.
func (r *run) injectFault(ctx context.Context, pair plan.Pair, changing *testbed.Machine, seenEvents int, startJob func()) (err error) {
	switch pair.Step {
	case jobs.Before:
	case jobs.Start:
		startJob()
		wait.Sleep(ctx, pair.Delay)
	default:
		startJob()
		if changing, err = r.awaitStep(ctx, pair.Step, seenEvents); err != nil {
			return err
		}
		wait.Sleep(ctx, pair.Delay)
	}
	ctx, cancel := context.WithTimeout(ctx, pair.Duration+finishTimeout)
	defer cancel()
	victim := r.chooseVictim(pair, changing)
	r.fault.Start = time.Now()
	end, err := pair.Fault.Inject(ctx, r.bed, victim)
	r.bed.Timeline.Add(timeline.Fault, "%s strikes %s for %s", pair.Fault.Name, victim.Name, pair.Duration)
	if pair.Step == jobs.Before {
		wait.Sleep(ctx, pair.Delay)
		startJob()
	}
	if err == nil {
		wait.Sleep(ctx, pair.Duration)
	}
	err = errors.Join(err, end())
	r.fault.End = time.Now()
	r.bed.Timeline.Add(timeline.Fault, "%s has ended", pair.Fault.Name)
	return err
}

// awaitStep returns the machine that takes a step.
func (r *run) awaitStep(ctx context.Context, step jobs.Step, seenEvents int) (*testbed.Machine, error) {
	const interval = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	index := 0
	if step == jobs.NextWrite {
		index = 1
	}
	for wait.Sleep(ctx, interval) {
		events := slices.DeleteFunc(slices.Clone(r.recorder.ListManifestEvents()[seenEvents:]), func(e traffic.ManifestEvent) bool {
			return e.IsTemporary != (step == jobs.Rehearsal)
		})
		if len(events) > index {
			return events[index].Machine, nil
		}
	}
	return nil, fmt.Errorf("the job has not reached the step %s within %s", step, stepTimeout)
}

func (r *run) chooseVictim(pair plan.Pair, changing *testbed.Machine) *testbed.Machine {
	candidates := slices.DeleteFunc(slices.Clone(r.bed.Machines), func(m *testbed.Machine) bool { return pair.Fault.Pod != "" && !m.Runs(pair.Fault.Pod) })
	if slices.Contains(candidates, changing) && (!pair.IsElsewhere || len(candidates) == 1) {
		return changing
	}
	candidates = slices.DeleteFunc(candidates, func(m *testbed.Machine) bool { return m == changing })
	return candidates[pair.Choice%len(candidates)]
}

// awaitRecovery waits until all machines are idle at the newest commit and run their Pods, and all services work.
func (r *run) awaitRecovery(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := r.bed.AwaitIdle(ctx); err != nil {
		return err
	}
	since := time.Now()
	return testbed.Await(ctx, func() error { return errors.Join(r.recorder.CheckServices(since), r.bed.CheckPods(ctx)) })
}

// checkWrites reads through every API server, because each has its own keys, and may have its own etcd member.
func (r *run) checkWrites(ctx context.Context, acknowledged []traffic.Write) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, m := range r.bed.FindMachines(testbed.APIServer) {
		var found []traffic.Write
		readErr := testbed.Await(ctx, func() (err error) {
			found, err = r.recorder.ReadBack(ctx, m)
			return err
		})
		if readErr == nil {
			readErr = checks.CheckWrites(m.Name, acknowledged, found)
		}
		err = errors.Join(err, readErr)
	}
	return err
}

// awaitEndOfWarnings follows the advice of a backup or a drill that a fault has spoiled. All other warnings must end by themselves.
func (r *run) awaitEndOfWarnings(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	return testbed.Await(ctx, func() (err error) {
		for _, m := range r.bed.Machines {
			status, statusErr := m.ReadStatus(ctx)
			if slices.ContainsFunc(status.LastSync.Warnings, func(w testbed.Warning) bool { return w.Kind == "backup" }) {
				_, adviceErr := m.Run(ctx, "perch etcd backup; perch etcd verify")
				err = errors.Join(err, adviceErr)
			}
			err = errors.Join(err, statusErr, checks.CheckWarnings(m.Name, status.LastSync.Warnings))
		}
		return err
	})
}
