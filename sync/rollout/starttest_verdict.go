package rollout

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// startTester answers one question before a change stops a working Pod: could that Pod start again? The node may have lost the
// ability to start any container (starttest.go), the cause of a container that never ran may be the node or the manifest
// (starttest_unstarted.go), and a file on the host may have changed (starttest_hostfiles.go).
//
// Its checks only add to the verdict in a plan. A sync stores that verdict, and `perch plan` only shows it.
type startTester struct {
	rehearsals *rehearsals
	kubelet    *kubeletChecker
	node       Node
	store      *state.Store
	log        logrus.FieldLogger
	waiter     startWaiter
	// alwaysInterrupts is true if the agent configuration makes each change of etcd kill the API server.
	alwaysInterrupts bool
	// digestsWithoutRoom lists the revisions that checkRoomForPods has delayed since the disk became full.
	digestsWithoutRoom []string
}

// startWaiter runs the slow steps of a startTester; see waiter.
type startWaiter interface {
	RunBlocking(ctx context.Context, step func())
	ReportProgress(step string)
	ReportActivity(status.Activity)
}

// previewWaiter is the startWaiter of a preview, which must not maintain the node's stand-ins and volumes.
type previewWaiter struct{}

func (previewWaiter) RunBlocking(_ context.Context, step func()) { step() }
func (previewWaiter) ReportProgress(string)                      {}
func (previewWaiter) ReportActivity(status.Activity)             {}

// startVerdict holds what is known about the start of the Pods that a plan may end.
type startVerdict struct {
	// delay is the last start test that never ran, or nil.
	delay *state.Delay
	// failures lists the working Pods that could not start again with the files on the host.
	failures state.StartFailures

	// The remaining fields are not stored.

	// hasTried is true once a temporary container has started, or a start test has had no objection.
	hasTried bool
	// wasBusy is true if the last start test could not run, because another process was running temporary Pods.
	wasBusy bool
	// brokenPods holds the replaced Pods that were broken before the start test.
	brokenPods render.Manifests
	// downServers holds the result of findDownServers.
	downServers render.Manifests
	// serverStart is nil until the installed API server has been rehearsed, and then the zero value unless it has started.
	serverStart *ledger.RehearsedStart
}

func newStartVerdict(stored state.State) startVerdict {
	return startVerdict{delay: stored.Delays.Find(state.DelayStartTest), failures: stored.StartFailures}
}

// judgeRehearsal returns the final results of a commit's rehearsal. The error is a *PreflightError if the commit must wait,
// because a Pod that it may end could not start again.
func (t *startTester) judgeRehearsal(
	ctx context.Context, p *plan, change rehearsal.Change, results rehearsal.Results,
) (rehearsal.Results, error) {
	results, err := t.judgeUnstarted(ctx, p, change, results)
	if err != nil {
		return results, err
	}
	return results, t.checkCurrentPodsStart(ctx, p, results)
}

// withStoredVerdict returns a check that stores the verdict when it ends.
func (t *startTester) withStoredVerdict(check func(context.Context, *plan) error) func(context.Context, *plan) error {
	return func(ctx context.Context, p *plan) error { return t.storeVerdict(p, check(ctx, p)) }
}

// storeVerdict stores the verdict after a check, and returns that check's error if it has one. A full disk may be the cause
// of both errors.
func (t *startTester) storeVerdict(p *plan, checkErr error) error {
	err := errors.Join(t.store.SaveDelay(state.DelayStartTest, p.starts.delay), t.saveStartFailures(p.starts.failures))
	if err != nil && checkErr != nil {
		t.log.WithError(err).Error("failed to record that a Pod could not start")
	}
	return cmp.Or(checkErr, err)
}

// saveStartFailures stores the failures. A new one outdates the rehearsal of a waiting revision, which would otherwise skip
// judgeRehearsal.
func (t *startTester) saveStartFailures(failures state.StartFailures) error {
	stored := t.store.State()
	isNew := func(failure state.StartFailure) bool {
		return !slices.ContainsFunc(stored.StartFailures, func(known state.StartFailure) bool { return known.Digest == failure.Digest })
	}
	failures = slices.Clone(failures) // The plan goes on to modify its own list.
	if !slices.ContainsFunc(failures, isNew) {
		return t.store.SaveStartFailures(failures)
	}
	stored.StartFailures = failures
	stored.Rehearsal = nil
	return t.store.Save(stored)
}
