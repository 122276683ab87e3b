// Package rehearsal tests new manifests in temporary static Pods, while the old Pods keep serving.
//
// The new program itself judges its configuration. A control plane component parses its arguments with --version, an API
// server also starts against an empty etcd of its own, and any other Pod runs the command in its perch/check-command
// annotation. Only a definite failure counts. If anything else prevents a verdict, the result is inconclusive.
//
// A control plane can be ready and useless, so it is then checked as a whole: a temporary controller manager and scheduler
// join the temporary API server, and probes use them as clients would. Only a regression counts, so a failed probe is
// repeated with the current manifests.
//
// A temporary Pod has no labels, ports, probes or resource requests, and mounts host paths read-only. Its namespace does
// not exist, so the API server rejects its mirror Pod. It ends by its own deadline if the agent is killed.
//
// A restore drill tests a backup in the same kind of Pods.
package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	// Timeout limits the wait for all verdicts. It exceeds the kubelet's default fileCheckFrequency of 20 seconds, which
	// applies if inotify does not work.
	Timeout = 30 * time.Second
	// podDeadline is the activeDeadlineSeconds of a temporary Pod.
	podDeadline = Timeout + 15*time.Second
	// lockTimeout limits the wait for the rehearsal of another process, and checksLockTimeout does so if that may include
	// three temporary control planes.
	lockTimeout       = Timeout + 10*time.Second
	checksLockTimeout = 3 * controlPlaneDeadline
	pollInterval      = 100 * time.Millisecond
)

// Verdict is the outcome of a Pod's rehearsal or of a check. Its values appear in JSON output.
type Verdict string

// These are the possible verdicts.
const (
	Passed       Verdict = "Passed"
	Failed       Verdict = "Failed"
	Inconclusive Verdict = "Inconclusive"
	// Skipped is only the verdict of a check that does not apply to this node or is overridden.
	Skipped Verdict = "Skipped"
)

// Result is the result of a Pod's rehearsal.
type Result struct {
	// Pod is the namespace/name of the real Pod.
	Pod     string  `json:"pod"`
	Verdict Verdict `json:"verdict"`
	// Message explains the verdict. It contains no secrets.
	Message string `json:"message"`
	// Output is the program's error message if it may contain secrets. Only root on this node may see it.
	Output string `json:"output,omitempty"`
	// Checks lists the checks of the control plane that concern this Pod.
	Checks []CheckResult `json:"checks,omitempty"`
	// HasBadArguments is true if a component rejected its arguments, which nothing on the node can have caused.
	HasBadArguments bool `json:"-"`
}

// Results holds one result for each Pod that has a verdict.
type Results []Result

// Failure returns the first failed result, or nil.
func (r Results) Failure() *Result {
	if i := slices.IndexFunc(r, func(result Result) bool { return result.Verdict == Failed }); i >= 0 {
		return &r[i]
	}
	return nil
}

// Change describes the manifests to rehearse.
type Change struct {
	// Incoming holds the new manifests, including their Volumes.
	Incoming render.Manifests
	// Installed holds the content of the manifest directory.
	Installed render.Manifests
	// Resulting holds the content of the manifest directory after the change.
	Resulting render.Manifests
	// OverriddenChecks lists the checks of the control plane that must not run.
	OverriddenChecks []string

	// loadsSamples is true if stored objects will be copied to the temporary etcd.
	loadsSamples bool
}

// Node provides access to the kubelet and the container runtime. It is implemented by health.Node.
type Node interface {
	// CheckReachable returns an error if the kubelet would not start and terminate Pods.
	CheckReachable(ctx context.Context, installed render.Manifests) error
	// CountPods returns the number of Pods that count toward the kubelet's maxPods.
	CountPods(ctx context.Context) (int, error)
	// ExitedContainers returns the containers of a Pod that have exited, by name.
	ExitedContainers(ctx context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error)
	// KillContainers kills the running containers of a Pod.
	KillContainers(ctx context.Context, manifest render.Manifest) error
}

// Rehearser runs rehearsals on one node.
type Rehearser struct {
	Dir  *manifestdir.Dir
	Node Node
	Host Host
	Log  logrus.FieldLogger
	// Cluster enables the checks of the control plane. If it is nil, each Pod is only rehearsed by itself.
	Cluster *Cluster
	// MaxPods is the number of Pods that the kubelet admits.
	MaxPods int
	// MemoryThresholds lists the kubelet's eviction thresholds for memory, such as "1Gi" or "5%".
	MemoryThresholds []string
	// VolumesDir is the directory for the ConfigMap and Secret files of temporary Pods. It exists only during a rehearsal.
	VolumesDir string
	// FormerVolumesDir is where a killed agent of an earlier release may have left such files. It may be empty.
	FormerVolumesDir string
	// Identities lists the files with the keys that decrypt Secrets.
	Identities []string
	// Heartbeat feeds the watchdog.
	Heartbeat func()
	// OnLockBusy, if not nil, is called repeatedly while another rehearsal or a drill holds the lock.
	OnLockBusy func()

	// trialCount makes the names of temporary Pods unique.
	trialCount int
}

// Run rehearses all incoming Pods that have a test, in parallel, and stops at the first failure. Their images should be
// on the node already. It returns an error only if the context is canceled.
func (r *Rehearser) Run(ctx context.Context, change Change) (Results, error) {
	if !slices.ContainsFunc(change.Incoming, HasTest) {
		return nil, nil
	}
	lock, err := r.waitForLock(ctx)
	if err != nil {
		return inconclusiveResults(change, err), context.Cause(ctx)
	}
	defer r.cleanUp(lock)
	if err := r.Node.CheckReachable(ctx, change.Installed); err != nil {
		return inconclusiveResults(change, err), context.Cause(ctx)
	}
	checker := r.newChecker(ctx, lock, change)
	change.loadsSamples = checker != nil && len(checker.listSamples()) > 0
	trials, results := r.planTrials(change)
	if results.Failure() != nil {
		return results, nil
	}
	defer r.killTrials(ctx, trials)
	if err := r.startTrials(ctx, lock, trials); err != nil {
		for _, t := range trials {
			results = append(results, t.newResult(Inconclusive, err.Error()))
		}
		trials = nil
	}
	if checker == nil {
		return append(results, r.awaitVerdicts(ctx, trials)...), context.Cause(ctx)
	}
	// An API server that does not change starts while the other Pods are rehearsed.
	next := checker.startControlPlane(ctx, change, trials)
	if results = append(results, r.awaitVerdicts(ctx, trials)...); results.Failure() != nil {
		next.stop(ctx)
	} else {
		checker.run(ctx, next, results)
	}
	return results, context.Cause(ctx)
}

// RemoveLeftovers removes the files of a rehearsal whose process was killed. It leaves a running rehearsal alone.
func (r *Rehearser) RemoveLeftovers() {
	scan, err := r.Dir.Scan()
	if err != nil || (!scan.HasRehearsal() && len(r.findVolumesDirs()) == 0) {
		return
	}
	if lock, err := r.Dir.LockRehearsal(); err == nil {
		r.Log.Info("removing the files of an interrupted rehearsal")
		r.cleanUp(lock)
	}
}

func (r *Rehearser) waitForLock(ctx context.Context) (*manifestdir.RehearsalLock, error) {
	timeout := lockTimeout
	if r.Cluster != nil {
		timeout = checksLockTimeout
	}
	for deadline := time.Now().Add(timeout); ; {
		lock, err := r.Dir.LockRehearsal()
		if !errors.Is(err, manifestdir.ErrRehearsalRunning) || time.Now().After(deadline) || !wait.Sleep(ctx, pollInterval) {
			return lock, err
		}
		r.Heartbeat()
		if r.OnLockBusy != nil {
			r.OnLockBusy()
		}
	}
}

// inconclusiveResults returns the results for a change whose rehearsal cannot start.
func inconclusiveResults(change Change, cause error) (results Results) {
	for _, m := range change.Incoming {
		if HasTest(m) {
			results = append(results, Result{Pod: m.String(), Verdict: Inconclusive, Message: cause.Error()})
		}
	}
	return results
}

// startTrials writes the volumes and the manifests of the temporary Pods.
func (r *Rehearser) startTrials(ctx context.Context, lock *manifestdir.RehearsalLock, trials []*trial) error {
	if len(trials) == 0 {
		return nil
	}
	if err := r.checkCapacity(ctx, trials); err != nil {
		return err
	}
	dir := volumes.New(r.VolumesDir, r.Identities...)
	for _, t := range trials {
		for _, volume := range t.volumes {
			if err := dir.Write(volume); err != nil {
				return err
			}
		}
	}
	for _, t := range trials {
		if err := lock.Write(t.manifest); err != nil {
			return err
		}
		t.startedAt = time.Now()
	}
	return nil
}

// awaitVerdicts polls the trials until each has a verdict, one has failed, or the timeout expires.
func (r *Rehearser) awaitVerdicts(ctx context.Context, trials []*trial) Results {
	return r.awaitVerdictsWithin(ctx, trials, Timeout)
}

func (r *Rehearser) awaitVerdictsWithin(ctx context.Context, trials []*trial, timeout time.Duration) (results Results) {
	pending := slices.Clone(trials)
	for deadline := time.Now().Add(timeout); len(pending) > 0 && time.Now().Before(deadline) && wait.Sleep(ctx, pollInterval); {
		pending = slices.DeleteFunc(pending, func(t *trial) bool {
			result, isDone := r.observe(ctx, t)
			if isDone {
				results = append(results, t.finish(result))
			}
			return isDone
		})
		if results.Failure() != nil {
			return results
		}
	}
	for _, t := range pending {
		results = append(results, t.finish(t.newResult(Inconclusive, fmt.Sprintf("no result after %s: %s", timeout, t.waitingFor))))
	}
	return results
}

// killTrials kills the containers that still run, so that they do not compete with the change for CPU and memory. The
// kubelet would need several seconds for that.
func (r *Rehearser) killTrials(ctx context.Context, trials []*trial) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), kubelet.RequestTimeout)
	defer cancel()
	for _, t := range trials {
		if err := r.Node.KillContainers(ctx, t.manifest); err != nil {
			r.Log.WithError(err).Debug("failed to kill a temporary Pod; the kubelet will terminate it")
		}
	}
}

// cleanUp removes all files of rehearsals and releases the lock.
func (r *Rehearser) cleanUp(lock *manifestdir.RehearsalLock) {
	err := lock.RemoveAll()
	for _, dir := range r.findVolumesDirs() {
		err = errors.Join(err, durable.RemoveAll(dir))
	}
	if err = errors.Join(err, lock.Unlock()); err != nil {
		r.Log.WithError(err).Error("failed to remove the files of a rehearsal; the next sync will retry")
	}
}

// findVolumesDirs returns the existing directories that hold files of temporary Pods.
func (r *Rehearser) findVolumesDirs() (dirs []string) {
	for _, dir := range []string{r.VolumesDir, r.FormerVolumesDir} {
		if _, err := os.Lstat(dir); err == nil {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
