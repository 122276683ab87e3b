package commitstatus

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// untilWoken is the delay of a Reporter that has nothing to do until the node's status changes.
	untilWoken = time.Duration(math.MaxInt64)
	// maxPollInterval is the interval at which a rollout that makes no progress is checked.
	maxPollInterval = 2 * time.Minute
	// shutdownTimeout limits the last pass, which publishes the result of a sync that was canceled.
	shutdownTimeout = 2 * time.Second
	initialBackoff  = 2 * time.Second
	maxBackoff      = 10 * time.Minute

	stateFilePrefix = "commit-status-"
)

// Options configures the Reporters of an agent.
type Options struct {
	Node, Version string
	// Dir is the agent's state directory, and GitDir is its cache of the repository.
	Dir, GitDir string
	// Path is source.path. The commits that do not concern that directory get no status.
	Path string
	// Cluster is nil if the node uses no rollout slots. It then reports for itself.
	Cluster *fleet.Config
	Log     logrus.FieldLogger
	// OnResult is called with notify.Delivered, Retried or Dropped.
	OnResult func(result string)
	// Faults learns of the targets that receive nothing. It may be nil.
	Faults *faults.Set
	// Transport overrides the HTTP transport to the Git host if it is not nil.
	Transport http.RoundTripper
}

// Reporter posts the statuses of the commits that an agent sees to one repository. It never blocks the agent, and sends no
// requests once the newest commit has succeeded, unless this node has a regression.
type Reporter struct {
	options   Options
	log       logrus.FieldLogger
	tracker   tracker
	publisher Publisher
	wake      chan struct{}
	fault     faults.Fault

	// lastStatus is the status of the newest commit, which it has had since changedAt.
	lastStatus Status
	changedAt  time.Time
	// hostBackoff spaces the retries after an error of the host, and no request is sent before retryAt.
	hostBackoff backoff.ExponentialBackOff
	retryAt     time.Time
	// isFailing and hasSaveFailed keep a lasting error from being logged repeatedly.
	isFailing, hasSaveFailed bool
	// rejection is the error with which the host has refused the last status of the newest commit, or nil.
	rejection error
}

// NewReporters returns a Reporter for each of the valid targets that receive commit statuses. It removes the state of
// targets that are no longer configured.
func NewReporters(targets []notify.Config, o Options) []*Reporter {
	var reporters []*Reporter
	obsolete, _ := filepath.Glob(filepath.Join(o.Dir, stateFilePrefix+"*.json"))
	for i, target := range targets {
		if target.IsCommitStatus() {
			r := newReporter(target, o, o.Log.WithField("notification", i))
			r.fault = notify.NewDeliveryFault(i)
			reporters = append(reporters, r)
			obsolete = slices.DeleteFunc(obsolete, func(path string) bool { return path == r.tracker.path })
		}
	}
	for _, path := range obsolete {
		if err := os.Remove(path); err != nil {
			o.Log.WithError(err).Debug("failed to remove the state of a commit status that is no longer configured")
		}
	}
	return reporters
}

func newReporter(target notify.Config, o Options, log logrus.FieldLogger) *Reporter {
	name := StatusName(target, o.Node, o.Cluster != nil)
	sum := sha256.Sum256([]byte(target.TargetID() + name))
	r := &Reporter{
		options: o,
		log:     log,
		tracker: tracker{path: filepath.Join(o.Dir, fmt.Sprintf("%s%x.json", stateFilePrefix, sum[:8]))},
		publisher: Publisher{
			Client:  &Client{Target: target, Name: name, Version: o.Version, Transport: o.Transport},
			OnWrite: func() { o.OnResult(notify.Delivered) },
		},
		wake:        make(chan struct{}, 1),
		changedAt:   time.Now(),
		hostBackoff: backoff.ExponentialBackOff{InitialInterval: initialBackoff, MaxInterval: maxBackoff, Multiplier: 2, RandomizationFactor: 0.25},
	}
	if err := r.tracker.load(); err != nil {
		log.WithError(err).Warn("failed to load the state of commit statuses; earlier commits may stay pending")
	}
	return r
}

// StatusName returns the name of the status that a node posts to a target.
func StatusName(target notify.Config, node string, isInFleet bool) string {
	if isInFleet {
		return ClusterStatusName(target.Cluster)
	}
	return nodeStatusName(target.Cluster, node)
}

// ReporterID identifies the set of statuses that a node posts. It is empty if there are none.
func ReporterID(targets []notify.Config) string {
	var ids []string
	for _, target := range targets {
		if target.IsCommitStatus() {
			ids = append(ids, target.TargetID())
		}
	}
	if len(ids) == 0 {
		return ""
	}
	slices.Sort(ids)
	sum := sha256.Sum256(fmt.Append(nil, ids))
	return fmt.Sprintf("%x", sum[:8])
}

// Observe passes the node's status to the Reporter. It performs no I/O.
func (r *Reporter) Observe(node status.Node) {
	if r.tracker.observe(node) {
		wait.Wake(r.wake)
	}
}

// Serve posts statuses until ctx is canceled, and then spends a few seconds on what the node has observed since the last
// pass. It must be called only once.
func (r *Reporter) Serve(ctx context.Context) {
	sendCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(shutdownTimeout, cancel) })()
	for delay := untilWoken; wait.SleepOrWake(ctx, delay, r.wake) && ctx.Err() == nil; {
		delay = r.runPass(sendCtx)
	}
	r.runPass(sendCtx)
}

// runPass updates the statuses unless the host must be left alone, and returns the delay until the next pass.
func (r *Reporter) runPass(ctx context.Context) time.Duration {
	// A commit is saved before it becomes pending, so that the next agent finishes its status.
	r.saveState()
	if remaining := time.Until(r.retryAt); remaining > 0 {
		return remaining
	}
	defer r.saveState()
	delay, err := r.updateStatuses(ctx)
	r.recordFault(cmp.Or(err, r.rejection))
	switch {
	case err == nil && r.isFailing:
		r.log.Info("commit statuses are posted again")
		r.hostBackoff.Reset()
	case err != nil && ctx.Err() == nil:
		level := logrus.WarnLevel
		if r.isFailing {
			level = logrus.DebugLevel
		}
		r.log.WithError(err).Log(level, "failed to post a commit status; will retry")
		r.options.OnResult(notify.Retried)
		delay = max(r.hostBackoff.NextBackOff(), RetryAfter(err))
		r.retryAt = time.Now().Add(delay)
	}
	r.isFailing = err != nil
	return delay
}

func (r *Reporter) recordFault(err error) {
	fault := r.fault
	if IsPermanent(err) {
		fault.Delay = 0
	}
	r.options.Faults.Record(fault, err)
}

func (r *Reporter) saveState() {
	err := r.tracker.save()
	if err != nil && !r.hasSaveFailed {
		r.log.WithError(err).Warn("failed to save the state of commit statuses; a commit may stay pending if the agent restarts")
	}
	r.hasSaveFailed = err != nil
}
