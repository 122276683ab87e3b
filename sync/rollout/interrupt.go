package rollout

import (
	"context"
	"os"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides whether an API server is interrupted while its etcd is replaced. It cannot serve requests without etcd.
// While it is listening, however, the kubelet waits 34 seconds for it to delete etcd's mirror Pod before starting the new
// containers, and etcd waits 7 seconds for its connections to close. By default, an interruption needs evidence that the API
// server comes back as it was.

const (
	// backoffResetDuration is how long a container must have run for the kubelet to restart it at once. Otherwise, a kill could
	// keep it down for five minutes (HasExpiredFunc in NewMainKubelet, pkg/kubelet/kubelet.go). A new Pod has no backoff.
	backoffResetDuration = 10 * time.Minute
	// maxRehearsalAge is how long a rehearsal justifies an interruption. The wait for the peers lies between them.
	maxRehearsalAge = 5 * time.Minute
)

// rehearseInterruption lets a change kill the API server if that starts in a rehearsal. If it fails instead, a commit that
// does not replace it waits.
func (pf *preflight) rehearseInterruption(ctx context.Context, p *plan) error {
	server := p.inPlace.Of(manifestset.FindAPIServerFile(p.inPlace))
	isAutomatic := pf.settings.InterruptAPIServer == nil && !pf.rehearsals.skipsRehearsal(p.next)
	if !isAutomatic || server == nil || !pf.replacesOnlyEtcd(ctx, p, *server) {
		return nil
	}
	getsNewPod := p.next.Manifests.Of(server.File) != nil && !needsItsPod(*server)
	startedAt, canRestart := canRestartAtOnce(ctx, pf.node, *server, getsNewPod)
	// A kill must not load a changed CA or key before its turn.
	loadsNewFiles := p.writtenManifests().Of(server.File) == nil && hasNewerHostFiles(*server, startedAt)
	if !canRestart || loadsNewFiles || !manifestset.Contains(p.from.Manifests, *server) {
		return nil
	}
	if _, hasFailed := p.starts.failures.Find(*server); hasFailed { // The earlier checks have dealt with that.
		return nil
	}
	var waitingDigest string
	if p.restart == nil && p.isBystander(*server) {
		waitingDigest = p.next.Digest
	}
	if p.starts.serverStart == nil {
		_, err := pf.starts.rehearseInstalled(ctx, p, render.Manifests{*server}, waitingDigest)
		if err := pf.starts.storeVerdict(p, err); err != nil {
			return err
		}
	}
	p.rehearsedStart = *p.starts.serverStart
	return pf.starts.checkHostFiles(ctx, p)
}

// replacesOnlyEtcd reports whether a plan replaces the only member of an API server, rather than update it in place.
func (pf *preflight) replacesOnlyEtcd(ctx context.Context, p *plan, server render.Manifest) bool {
	return slices.ContainsFunc(p.changes, func(change manifestdir.Change) bool {
		return stopsOnlyEtcd(change, server) && (!change.CanUpdateInPlace() || pf.updater.findInPlaceBlockers(ctx, p)[change.File] != nil)
	})
}

// stopsOnlyEtcd reports whether an API server certainly has no other endpoint than the member that a change stops.
func stopsOnlyEtcd(change manifestdir.Change, server render.Manifest) bool {
	return newStop(change).StopsEtcd() && isOnlyEtcd(*change.Old, server)
}

func isOnlyEtcd(etcd, manifest render.Manifest) bool {
	server, _ := controlplane.Find(manifest.Pod, controlplane.APIServer)
	if len(server.EtcdServers()) != 1 {
		return false
	}
	target, _ := controlplane.ParseEndpoint(server.EtcdServers()[0]) // No listener has the zero value.
	member, _ := controlplane.Find(etcd.Pod, controlplane.Etcd)
	listeners, _ := member.Listeners() // A Pod without etcd has none.
	return slices.ContainsFunc(listeners, func(l controlplane.Listener) bool {
		return l.Endpoint == target || (target.IsLoopback() && l.MayAccept(target))
	})
}

// canRestartAtOnce reports whether an API server works, and the kubelet would restart it without a backoff or a pull.
func canRestartAtOnce(
	ctx context.Context, node Node, server render.Manifest, getsNewPod bool,
) (startedAt time.Time, canRestart bool) {
	if !isRestartable(ctx, node, server) {
		return startedAt, false
	}
	startedAt, isHealthy := node.ProbeAPIServer(ctx, server)
	return startedAt, isHealthy && (getsNewPod || time.Since(startedAt) > backoffResetDuration)
}

// isRestartable reports whether the kubelet would restart an API server without a pull. An interruption would also hit a
// sidecar, whose start no rehearsal shows.
func isRestartable(ctx context.Context, node Node, server render.Manifest) bool {
	if spec := server.Pod.Spec; len(controlplane.LongRunningContainers(spec)) > 1 || spec.RestartPolicy == corev1.RestartPolicyNever {
		return false
	}
	missing, err := node.FindMissingImages(ctx, render.Manifests{server})
	return err == nil && len(missing) == 0
}

func hasNewerHostFiles(m render.Manifest, since time.Time) bool {
	return slices.ContainsFunc(statHostFiles(m), func(info os.FileInfo) bool { return info.ModTime().After(since) })
}

// planInterruption returns the API servers to interrupt once a Pod is replaced. They are healthy only until then.
func (ins *installer) planInterruption(ctx context.Context, in installation, change manifestdir.Change) (planned interruption) {
	if !manifestset.RunsEtcd(*change.New) {
		return planned
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // The restart lock expires soon.
	defer cancel()
	member := *change.Old
	if in.IsRollingBack() { // The mistake may be that the failed member listens elsewhere.
		member = *change.New
	}
	scan, _ := ins.dir.Scan() // The next step reports the error.
	for _, server := range scan.Pods() {
		if !controlplane.HasComponent(server.Pod, controlplane.APIServer) || !ins.mayInterrupt(in, member, server) {
			continue
		}
		getsNewPod := isOnlyEtcd(member, server) && ins.canReplaceServer(in, server) && ins.canKubeletReplacePods(ctx, in, scan.Pods())
		switch {
		case ins.settings.InterruptAPIServer == nil && !ins.wouldReturnAtOnce(ctx, in, change, server, getsNewPod):
		case getsNewPod:
			planned.replaced = append(planned.replaced, server)
		default:
			planned.killed = append(planned.killed, server)
		}
	}
	return planned
}

// canReplaceServer reports whether an API server's file is perch's to write, and a new Pod would be like the old one.
func (ins *installer) canReplaceServer(in installation, server render.Manifest) bool {
	isKnown := manifestset.Contains(in.FromManifests, server) || manifestset.Contains(in.ToManifests, server)
	return isKnown && in.ToManifests.Of(server.File) != nil && !ins.isHeld(server) && !needsItsPod(server)
}

// needsItsPod reports whether a new Pod would lose an emptyDir, or run other containers that no rehearsal has started.
func needsItsPod(server render.Manifest) bool {
	spec := server.Pod.Spec
	hasEmptyDir := slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.EmptyDir != nil })
	return hasEmptyDir || len(spec.Containers)+len(spec.InitContainers) > 1
}

// canKubeletReplacePods reports whether the kubelet has reached an API server. Until then, it would neither restart the killed
// container nor start the new Pod (deletePod in pkg/kubelet/kubelet.go). That cannot be asked quickly while the server is down,
// so the change remembers the kubelet's process.
func (ins *installer) canKubeletReplacePods(ctx context.Context, in installation, installed render.Manifests) bool {
	if in.unobservableErr != nil {
		return false
	}
	if in.HasInterruptedServer {
		return ins.node.KubeletProcess() == in.Kubelet
	}
	in.Kubelet = ins.node.KubeletProcess()
	return in.Kubelet.PID != 0 && ins.node.CheckReachable(ctx, installed) == nil
}

func (ins *installer) isHeld(m render.Manifest) bool {
	_, isHeld := ins.store.Holds().Pods[m.String()]
	return isHeld
}

// mayInterrupt reports whether the agent configuration or a rehearsal permits an interruption for the sake of a member.
func (ins *installer) mayInterrupt(in installation, member, server render.Manifest) bool {
	if setting := ins.settings.InterruptAPIServer; setting != nil {
		_, wouldNotReturn := ins.store.State().StartFailures.Find(server)
		return *setting && !wouldNotReturn
	}
	start := in.RehearsedStart
	isRehearsed := start.Digest == server.Digest && start.HostFiles == hashHostFiles(server) && time.Since(start.Time) < maxRehearsalAge
	return isRehearsed && !ins.isHeld(server) && isOnlyEtcd(member, server)
}

// wouldReturnAtOnce repeats the checks that preceded the rehearsal. A rollback only repeats the interruption of its change.
func (ins *installer) wouldReturnAtOnce(
	ctx context.Context, in installation, change manifestdir.Change, server render.Manifest, getsNewPod bool,
) bool {
	if in.IsRollingBack() {
		if !in.HasInterruptedServer || !getsNewPod {
			return false
		}
		if ins.waiter.hasJustSeenUnhealthy(render.Manifests{*change.Old, server}) {
			return isRestartable(ctx, ins.node, server) // The server has nothing to lose, and a new Pod ends its crash backoff.
		}
	}
	_, canRestart := canRestartAtOnce(ctx, ins.node, server, getsNewPod)
	return canRestart
}

// findNewOnlyEtcd returns the file of a member that a commit has just replaced, and without which the node's API server cannot
// serve. Its first exit fails the change: etcd depends on no other Pod, and the kubelet may need 34 seconds for each restart.
// After a crash of the agent, the exit may be that of a reboot, and a version that may have migrated the data has no way back.
// A kubelet that was down at first may start the member beside its predecessor.
func (in installation) findNewOnlyEtcd(running, installed render.Manifests) string {
	server := manifestset.FindAPIServer(installed)
	if server == nil || in.IsResumed || in.Kind != state.KindUpdate || in.firstKubelet.PID == 0 {
		return ""
	}
	for _, m := range running {
		isReplaced := m.Stamp.Attempt > in.baseAttempt && m.Stamp.UID == "" && !manifestset.Contains(in.FromManifests, m)
		wasHealthy := in.FromManifests.Of(m.File) != nil && in.Baseline[m.File] == ""
		hasSidecar := len(controlplane.LongRunningContainers(m.Pod.Spec)) > 1 // etcd may exit until that has written its files.
		if isReplaced && wasHealthy && !hasSidecar && isOnlyEtcd(m, *server) && !in.IsIrreversible(m) {
			return m.File
		}
	}
	return ""
}
