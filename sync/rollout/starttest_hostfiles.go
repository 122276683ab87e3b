package rollout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file keeps a restart or a commit from stopping a Pod that works, but could not start again, because a file on the host
// has changed since its start. No rollback would bring that Pod back.

const (
	// startRetryInterval is how long a failed start is not rehearsed again, unless a file of the Pod changes.
	startRetryInterval = time.Hour
	// hostFilesInterval is how often a waiting commit looks for such a change.
	hostFilesInterval = time.Minute
	// minServerDowntime is how long a server must not run to count as down. The kubelet restarts a container at once after a
	// single crash, which its clients may survive.
	minServerDowntime = 5 * time.Second
)

// rehearseInstalled starts installed Pods in a rehearsal, and replaces their failures in the plan. The result Passed
// means that the installed manifest has just started. waitingDigest is the revision that a failure delays, or empty.
func (t *startTester) rehearseInstalled(
	ctx context.Context, p *plan, pods render.Manifests, waitingDigest string,
) (results rehearsal.Results, err error) {
	started := time.Now()
	var versions []string
	for _, m := range pods { // A repair during the rehearsal must count as a change.
		versions = append(versions, hashHostFiles(m))
	}
	t.waiter.ReportProgress("rehearsing the start of the current Pods")
	t.waiter.ReportActivity(status.Activity{Step: "rehearsing"})
	t.waiter.RunBlocking(ctx, func() { results, err = t.rehearsals.rehearser.StartInstalled(ctx, pods, p.inPlace) })
	if err != nil {
		return nil, err
	}
	failures := p.starts.failures
	for i, m := range pods {
		result := &results[i]
		// One of many hourly attempts is bound to be inconclusive, which is no evidence of a repair.
		previous, _ := failures.Find(m)
		if result.Verdict == temppod.Inconclusive && previous.HostFiles == versions[i] {
			result.Result = temppod.Result{Pod: previous.Pod, Verdict: temppod.Failed, Message: previous.Reason, Output: previous.Output}
		}
		t.log.WithField("pod", result.Pod).WithField("verdict", result.Verdict).Info("rehearsed the current Pod: " + result.Message)
		if m.File == manifestset.FindAPIServerFile(p.inPlace) {
			p.starts.serverStart = &ledger.RehearsedStart{}
			if result.Verdict == temppod.Passed {
				p.starts.serverStart = &ledger.RehearsedStart{Digest: m.Digest, HostFiles: versions[i], Time: started}
			}
		}
		failures = slices.DeleteFunc(failures, func(f state.StartFailure) bool { return f.Pod == result.Pod })
		if result.Verdict != temppod.Failed {
			continue
		}
		failures = append(failures, state.StartFailure{Pod: result.Pod, Digest: m.Digest, HostFiles: versions[i], Time: time.Now().UTC(),
			Reason: result.Message, Output: result.Output, WaitingDigest: cmp.Or(waitingDigest, previous.WaitingDigest)})
	}
	p.starts.failures = failures
	return results, nil
}

// endsIndirectly reports whether a Pod may exit because a change stops another one. A controller manager or scheduler that leads
// exits while its API server is down, and the liveness probe of an API server fails while its etcd is.
func endsIndirectly(change manifestdir.Change, m render.Manifest) bool {
	if runsAPIClient(m) && isAPIServerStop(change) {
		return true
	}
	if !newStop(change).StopsEtcd() {
		return false
	}
	member, _ := controlplane.Find(change.Old.Pod, controlplane.Etcd)
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	return stopsOnlyEtcd(change, m) || controlplane.IsOnlyMember(member, server)
}

// endangers is like endsIndirectly, but only for a server that still serves. Waiting cannot protect the clients of any other.
func (p *plan) endangers(change manifestdir.Change, m render.Manifest) bool {
	return endsIndirectly(change, m) && p.starts.downServers.Of(change.File) == nil && !p.isAPIDown()
}

// isAPIDown reports whether the node has API servers, and each of them or its only etcd member is down.
func (p *plan) isAPIDown() bool {
	servers := slices.DeleteFunc(slices.Clone(p.inPlace), func(m render.Manifest) bool {
		return !controlplane.HasComponent(m.Pod, controlplane.APIServer)
	})
	mayServe := func(server render.Manifest) bool {
		return !slices.ContainsFunc(p.starts.downServers, func(down render.Manifest) bool {
			return down.File == server.File || stopsOnlyEtcd(manifestdir.Change{Old: &down}, server)
		})
	}
	return len(servers) > 0 && !slices.ContainsFunc(servers, mayServe)
}

// findDownServers returns the installed API servers and etcd members that are not running, if a plan stops any server.
// Being unready is not enough, because an unready API server still renews the Leases of its clients.
func (t *startTester) findDownServers(ctx context.Context, p *plan) render.Manifests {
	if !slices.ContainsFunc(p.changes, isAPIServerStop) {
		return nil
	}
	mayRun := func(m render.Manifest) bool {
		return !manifestset.RunsServer(m) || slices.ContainsFunc(controlplane.Detect(m.Pod), func(c controlplane.Component) bool {
			return !t.node.IsContainerDown(ctx, m, c.Container.Name)
		})
	}
	down := slices.DeleteFunc(slices.Clone(p.inPlace), mayRun)
	if len(down) > 0 {
		wait.Sleep(ctx, minServerDowntime) // After a cancellation, no container is known to be down.
	}
	return slices.DeleteFunc(down, mayRun)
}

// isBystander reports whether a plan may end a Pod that it neither replaces nor removes.
func (p *plan) isBystander(m render.Manifest) bool {
	isOwn := func(change manifestdir.Change) bool { return change.File == m.File }
	endsPod := func(change manifestdir.Change) bool { return p.endangers(change, m) }
	return !slices.ContainsFunc(p.changes, isOwn) && slices.ContainsFunc(p.changes, endsPod)
}

// listProtectedPods returns the installed control plane Pods that a plan may end, except for those that have been failing.
func (t *startTester) listProtectedPods(p *plan) render.Manifests {
	files := manifestset.Files(p.writtenManifests())
	if t.alwaysInterrupts && slices.ContainsFunc(p.changes, isEtcdChange) {
		files = append(files, manifestset.FindAPIServerFile(p.inPlace))
	}
	for _, m := range p.inPlace {
		if p.isBystander(m) {
			files = append(files, m.File)
		}
	}
	return slices.DeleteFunc(manifestset.SelectFiles(p.inPlace, files), func(m render.Manifest) bool {
		return isFailing(t.store, m) || len(temppod.ListComponents(m.Pod)) == 0
	})
}

// isFailing reports whether the agent has seen an installed Pod fail for longer than a moment.
func isFailing(store *state.Store, m render.Manifest) bool {
	return slices.ContainsFunc(store.LastSync().Pods.Failing, func(pod state.FailingPod) bool { return pod.Digest == m.Digest })
}

// omitUnhealthyPods omits the Pods that are unhealthy now. A moment of that does not give up a Pod that is known not to return.
func (t *startTester) omitUnhealthyPods(ctx context.Context, p *plan, pods render.Manifests) render.Manifests {
	if len(pods) == 0 {
		return nil
	}
	unhealthy, _ := t.node.UnhealthyPods(ctx, pods) // Without evidence, a Pod counts as working.
	return slices.DeleteFunc(pods, func(m render.Manifest) bool {
		_, hasFailed := p.starts.failures.Find(m)
		return unhealthy[m.File] != "" && !hasFailed
	})
}

// listRecentFailures returns the failures of installed Pods that are not due for another rehearsal.
func listRecentFailures(failures state.StartFailures, pods render.Manifests) (recent state.StartFailures) {
	for _, m := range pods {
		failure, _ := failures.Find(m)
		if time.Since(failure.Time).Abs() < startRetryInterval && failure.HostFiles == hashHostFiles(m) {
			recent = append(recent, failure)
		}
	}
	return recent
}

// checkHostFiles keeps a revision that waits for a file on the host from taking a slot, until it is due for another rehearsal.
func (t *startTester) checkHostFiles(ctx context.Context, p *plan) error {
	delaysPlan := func(failure state.StartFailure) bool { return failure.WaitingDigest == p.next.Digest }
	if !slices.ContainsFunc(p.starts.failures, delaysPlan) || !t.rehearsals.needsRehearsal(p) {
		return nil
	}
	p.starts.downServers = t.findDownServers(ctx, p)
	failures := listRecentFailures(p.starts.failures, t.listProtectedPods(p))
	if i := slices.IndexFunc(failures, delaysPlan); i >= 0 {
		return newHostFilesError(p.next, failures[i])
	}
	return nil
}

// checkCurrentPodsStart delays a revision, without blame, if a working program starts with neither its new nor its current manifest,
// or if the revision may end a bystander that is known not to start.
func (t *startTester) checkCurrentPodsStart(ctx context.Context, p *plan, results rehearsal.Results) error {
	if failure := results.Failure(); failure != nil && !failure.HasFailedToStart {
		return nil
	}
	if len(p.starts.failures) > 0 { // Only a known failure protects a bystander.
		p.starts.downServers = t.findDownServers(ctx, p)
	}
	suspects := t.omitUnhealthyPods(ctx, p, slices.DeleteFunc(t.listProtectedPods(p), func(m render.Manifest) bool {
		_, hasFailed := p.starts.failures.Find(m)
		if p.isBystander(m) {
			isBadCommit := results.Failure() != nil // It is refused rather than delayed.
			return !hasFailed || isBadCommit || results.HasWorkingClient(m.Digest)
		}
		return !slices.ContainsFunc(results, func(result rehearsal.Result) bool {
			isStillInDoubt := hasFailed && result.Verdict != temppod.Passed && !result.HasStarted()
			return result.Pod == m.String() && (result.HasFailedToStart || isStillInDoubt)
		})
	}))
	if len(suspects) > 0 {
		if _, err := t.rehearseInstalled(ctx, p, suspects, p.next.Digest); err != nil {
			return err
		}
	}
	if failures := p.starts.failures.Select(suspects); len(failures) > 0 {
		return newHostFilesError(p.next, failures[0])
	}
	p.noteRepairs(results)
	return nil
}

// noteRepairs marks the failures of the clients that have worked in the rehearsal of a revision. These failures stay until
// that revision is confirmed, because the clients still could not start without it.
func (p *plan) noteRepairs(results rehearsal.Results) {
	for i, failure := range p.starts.failures {
		if results.HasWorkingClient(failure.Digest) {
			p.starts.failures[i].RepairingDigest = p.next.Digest
		}
	}
}

func newHostFilesError(next state.Revision, failure state.StartFailure) error {
	advice := formatOverrideAdvice("if the rehearsal is right, not even a rollback would bring the Pod back; to stop it anyway", guard.Rehearsal.OverrideFor(next.ContentID))
	reason := fmt.Sprintf("revision %s of commit %s is waiting because %s\n%s", next.Short(), next.ShortCommit(), failure, advice)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckHostFiles, Reason: reason, RetryAt: time.Now().Add(hostFilesInterval)}}
}

// PruneStartFailures forgets the failures of replaced manifests, those that the confirmed revision has repaired, and the old ones
// that delay neither the desired revision, which may be nil, nor the restart of the Pods in pendingRestarts.
func (r *Rollout) PruneStartFailures(desired *state.Origin, pendingRestarts []string) error {
	failures := r.store.State().StartFailures
	if len(failures) == 0 {
		return nil
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	pods := scan.Pods()
	awaited := slices.DeleteFunc(slices.Clone(pods), func(m render.Manifest) bool {
		return !slices.ContainsFunc(pods, func(old render.Manifest) bool {
			endsPod := old.File == m.File || endsIndirectly(manifestdir.Change{Old: &old}, m)
			return endsPod && slices.Contains(pendingRestarts, old.String())
		})
	})
	needed := slices.Concat(listRecentFailures(failures, pods), failures.Select(awaited))
	return r.store.SaveStartFailures(slices.DeleteFunc(failures.Select(pods), func(failure state.StartFailure) bool {
		delaysCommit := desired != nil && desired.Digest == failure.WaitingDigest
		isNeeded := delaysCommit || slices.Contains(needed, failure)
		return !isNeeded || failure.IsRepaired(r.store.State())
	}))
}

// hashHostFiles identifies the versions of a Pod's files on the host. It hashes no content, which may be secret.
func hashHostFiles(m render.Manifest) string {
	var versions []string
	for _, info := range statHostFiles(m) {
		versions = append(versions, fmt.Sprint(info.Name(), info.Size(), info.Mode(), info.ModTime().UnixNano()))
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, versions)))
}

// statHostFiles describes a Pod's certificates, and the files that its flags name.
func statHostFiles(m render.Manifest) (infos []os.FileInfo) {
	var files []string
	for _, certificate := range certificates.Find(render.Manifests{m}) {
		files = append(files, certificate.File)
	}
	for _, component := range temppod.ListComponents(m.Pod) {
		for _, name := range controlplane.ListFlagPaths(component.Container) {
			file, _ := controlplane.HostFile(m.Pod, component.Container, name) // A file in the image cannot change.
			files = append(files, file)
		}
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			infos = append(infos, info)
		}
	}
	return infos
}
