package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/framework/node"
)

func init() {
	steps := []Step{Before, Write, NextWrite}
	for pod, name := range shortNames {
		register(Job{Name: "bad-" + name, Pod: pod, Steps: steps, IsBad: true, Run: func(ctx context.Context, env Env) error {
			return pushBadCommit(ctx, env, newBadEdit(env, pod), "")
		}})
	}
	// A delay in milliseconds keeps this API server running but unready, so only the deadline ends its change.
	register(Job{Name: "never-ready", Pod: testbed.APIServer, Steps: steps, IsBad: true, Run: func(ctx context.Context, env Env) error {
		bad := newGoodEdit(env, testbed.APIServer) // The flag shows which processes have the commit.
		bad.script += `; s|^\( *\)readinessProbe:$|&\n\1  initialDelaySeconds: 15000|`
		return pushBadCommit(ctx, env, bad, "")
	}})
	// The rollback of this commit has to stop an etcd member that works.
	register(Job{Name: "bad-scheduler-good-etcd", Pod: testbed.Scheduler, Steps: steps, IsBad: true, Run: func(ctx context.Context, env Env) error {
		return pushBadCommit(ctx, env, newBadEdit(env, testbed.Scheduler), newGoodEdit(env, testbed.Etcd).command())
	}})
}

// newBadEdit returns a mistake that passes the rehearsal. It differs from earlier ones, which the nodes have blocked.
func newBadEdit(env Env, pod string) edit {
	serial := env.NextSerial()
	if pod == testbed.HAProxy {
		return newHAProxyEdit(":6443 check", fmt.Sprintf(":%d check", 7000+serial))
	}
	flag := map[string]string{
		testbed.Etcd:              node.CrashingEtcdFlag,
		testbed.APIServer:         node.CrashingAPIServerFlag,
		testbed.ControllerManager: node.CrashingSchedulerFlag, // Both programs have the same options for serving.
		testbed.Scheduler:         node.CrashingSchedulerFlag,
	}[pod]
	return newFlagEdit(pod, flag+strconv.Itoa(serial))
}

// pushBadCommit pushes a bad edit with any other commands, and reverts the commit once a node has turned it down by itself.
func pushBadCommit(ctx context.Context, env Env, bad edit, commands string) error {
	commit, err := env.Push(ctx, "Break "+bad.pod, bad.command()+commands)
	if err != nil {
		return err
	}
	if err := testbed.Await(ctx, func() error { return checkStopped(ctx, env, bad, commit) }); err != nil {
		return err
	}
	revert, err := env.Commit(ctx, "git revert --no-edit HEAD")
	if err != nil {
		return err
	}
	return bad.await(ctx, env, false, revert)
}

// checkStopped returns nil once the fault has ended, a node has turned the commit down, and one runs the program without the mistake.
func checkStopped(ctx context.Context, env Env, bad edit, commit string) error {
	if env.IsFaulty.Load() {
		return errors.New("the fault has not ended")
	}
	machines := bad.findMachines(env)
	var rejection string
	confirmations := 0
	for _, m := range machines {
		status, err := m.ReadStatus(ctx)
		if err != nil {
			return err
		}
		if reason, _ := status.FindRejection(commit); reason != "" {
			rejection = m.Name + ": " + reason
		}
		if status.InFlight == nil && status.Confirmed.Commit == commit {
			confirmations++
		}
	}
	switch {
	case confirmations == len(machines):
		return testbed.Fail("the bad commit %.12s stays on all nodes", commit)
	case rejection == "":
		return fmt.Errorf("no node has turned down the bad commit %.12s", commit)
	case !slices.ContainsFunc(machines, func(m *testbed.Machine) bool { return bad.check(m, false) == nil }):
		return fmt.Errorf("no node runs %s without the bad commit %.12s", bad.pod, commit)
	}
	env.Timeline.Add(timeline.Job, "the commit was turned down by %s", rejection)
	return nil
}
