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
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// This file kills an API server while its etcd is replaced. It cannot serve requests without etcd. While it is listening, however,
// the kubelet waits 34 seconds for it to delete etcd's mirror Pod before starting the new containers, and etcd waits 7 seconds
// for its connections to close. By default, a kill needs evidence that the API server comes back as it was.

const (
	// backoffResetDuration is how long a container must have run for the kubelet to restart it at once. Otherwise, a kill could
	// keep it down for five minutes (HasExpiredFunc in NewMainKubelet, pkg/kubelet/kubelet.go).
	backoffResetDuration = 10 * time.Minute
	// maxRehearsalAge is how long a rehearsal justifies a kill. The wait for the peers lies between them.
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
	startedAt, canRestart := canRestartAtOnce(ctx, pf.node, *server)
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
func stopsOnlyEtcd(change manifestdir.Change, manifest render.Manifest) bool {
	server, _ := controlplane.Find(manifest.Pod, controlplane.APIServer)
	if !newStop(change).StopsEtcd() || len(server.EtcdServers()) != 1 {
		return false
	}
	target, _ := controlplane.ParseEndpoint(server.EtcdServers()[0]) // No listener has the zero value.
	member, _ := controlplane.Find(change.Old.Pod, controlplane.Etcd)
	listeners, _ := member.Listeners()
	return slices.ContainsFunc(listeners, func(l controlplane.Listener) bool {
		return l.Endpoint == target || (target.IsLoopback() && l.MayAccept(target))
	})
}

// canRestartAtOnce reports whether an API server works, and the kubelet would restart it without a backoff or a pull. A kill
// would also hit a sidecar, whose start no rehearsal shows.
func canRestartAtOnce(ctx context.Context, node Node, server render.Manifest) (startedAt time.Time, canRestart bool) {
	if spec := server.Pod.Spec; len(controlplane.LongRunningContainers(spec)) > 1 || spec.RestartPolicy == corev1.RestartPolicyNever {
		return startedAt, false
	}
	if missing, err := node.FindMissingImages(ctx, render.Manifests{server}); err != nil || len(missing) > 0 {
		return startedAt, false
	}
	startedAt, isHealthy := node.ProbeAPIServer(ctx, server)
	return startedAt, isHealthy && time.Since(startedAt) > backoffResetDuration
}

func hasNewerHostFiles(m render.Manifest, since time.Time) bool {
	return slices.ContainsFunc(statHostFiles(m), func(info os.FileInfo) bool { return info.ModTime().After(since) })
}

// listInterruptible returns the API servers to kill once a change is written. They are healthy only until then.
func (ins *installer) listInterruptible(ctx context.Context, t *ledger.Change, change manifestdir.Change) render.Manifests {
	if change.Action != manifestdir.Replace || change.UID != "" || !manifestset.RunsEtcd(*change.New) {
		return nil
	}
	scan, _ := ins.dir.Scan() // The next step reports the error.
	return slices.DeleteFunc(scan.Pods(), func(m render.Manifest) bool {
		return !controlplane.HasComponent(m.Pod, controlplane.APIServer) || !ins.canInterrupt(ctx, t, change, m)
	})
}

func (ins *installer) canInterrupt(ctx context.Context, t *ledger.Change, change manifestdir.Change, server render.Manifest) bool {
	if setting := ins.settings.InterruptAPIServer; setting != nil {
		_, wouldNotReturn := ins.store.State().StartFailures.Find(server)
		return *setting && !wouldNotReturn
	}
	start := t.RehearsedStart
	isRehearsed := start.Digest == server.Digest && start.HostFiles == hashHostFiles(server) && time.Since(start.Time) < maxRehearsalAge
	_, isHeld := ins.store.Holds().Pods[server.String()]
	if !isRehearsed || isHeld || t.IsRollingBack() || !stopsOnlyEtcd(change, server) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // The restart lock expires soon.
	defer cancel()
	_, canRestart := canRestartAtOnce(ctx, ins.node, server)
	return canRestart
}

func (ins *installer) interrupt(ctx context.Context, servers render.Manifests) {
	for _, server := range servers {
		if err := ins.node.KillContainers(ctx, server); err != nil {
			ins.log.WithError(err).WithField("pod", server.String()).Warn("failed to interrupt the API server; etcd will be down for longer")
			continue
		}
		ins.log.WithField("pod", server.String()).Info("interrupted the API server to speed up the restart of etcd")
	}
}
