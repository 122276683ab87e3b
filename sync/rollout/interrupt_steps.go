package rollout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// This file keeps an API server down while its etcd is replaced; interrupt.go has the reason and the conditions.
//
// The server's manifest gets a new attempt before its container is killed. The kubelet then has no container to restart, but
// a new Pod, which it delays by 10 to 15 seconds (see write.go). Another attempt ends that delay once etcd runs. If the agent
// dies in between, or cannot write, the kubelet starts the server by itself.

const (
	// interruptionTimeout limits how long an API server is kept down for an etcd that the kubelet does not start.
	interruptionTimeout = 30 * time.Second
	// interruptionInterval is the time between two observations during an interruption.
	interruptionInterval = 100 * time.Millisecond
)

// interruption holds the API servers that are stopped right after a write.
type interruption struct {
	// replaced holds the servers that get a new Pod.
	replaced render.Manifests
	// killed holds those that must keep their Pods. The kubelet restarts their containers at once.
	killed render.Manifests
	// drained lists the files of the replaced servers that have got their new Pods before the write.
	drained []string
}

// interrupt stops the servers. Failures only make the outage longer, so they do not fail the change.
func (ins *installer) interrupt(ctx context.Context, t *ledger.Change, planned interruption) {
	for _, server := range planned.killed {
		ins.logInterruption(server, ins.node.KillContainers(ctx, server))
	}
	for _, server := range planned.replaced {
		switch {
		case ins.node.ReadPhase(ctx, server) == health.PodAbsent: // Its Pod still waits, and a new attempt would start it.
		case slices.Contains(planned.drained, server.File):
			ins.logInterruption(server, ins.node.KillContainers(ctx, server))
		default:
			ins.replaceServer(ctx, t, server)
		}
	}
}

// replaceServer gives an API server a new Pod and kills the old one. It reports whether it has done both.
func (ins *installer) replaceServer(ctx context.Context, t *ledger.Change, server render.Manifest) bool {
	err := ins.renewAttempt(t, server)
	if err == nil {
		t.HasInterruptedServer = true
		err = ins.node.KillContainers(ctx, server)
	}
	ins.logInterruption(server, err)
	return err == nil
}

func (ins *installer) logInterruption(server render.Manifest, err error) {
	log := ins.log.WithField("pod", server.String())
	if err != nil {
		log.WithError(err).Warn("failed to interrupt the API server; etcd will be down for longer")
		return
	}
	log.Info("interrupted the API server to speed up the restart of etcd")
}

// resumeServers starts the interrupted servers once their new member runs. If it exits instead, they stay down for its rollback.
func (ins *installer) resumeServers(ctx context.Context, t *ledger.Change, member render.Manifest, servers render.Manifests) {
	deadline := time.Now().Add(interruptionTimeout)
	// absentSince holds when each server was first seen without a sandbox. Until the kubelet has finished with the old Pod, it
	// would delay a new one again.
	absentSince := map[string]time.Time{}
	for t.HasInterruptedServer && len(servers) > 0 && ctx.Err() == nil && time.Now().Before(deadline) {
		memberPhase := ins.node.ReadPhase(ctx, member)
		if memberPhase == health.PodExited || memberPhase == health.PodUnknown {
			return
		}
		var waiting render.Manifests
		for _, server := range servers {
			phase := ins.node.ReadPhase(ctx, server)
			if phase != health.PodAbsent || absentSince[server.File].IsZero() {
				absentSince[server.File] = time.Now()
			}
			switch {
			case memberPhase == health.PodRunning && phase == health.PodRunning:
				continue
			case memberPhase == health.PodRunning && time.Since(absentSince[server.File]) >= health.CleanupDelay:
				ins.resumeServer(t, server)
				continue
			case memberPhase == health.PodAbsent && phase == health.PodRunning: // The kubelet's delay has ended too early.
				if !ins.replaceServer(ctx, t, server) {
					continue
				}
			}
			waiting = append(waiting, server)
		}
		if servers = waiting; len(servers) > 0 {
			ins.waiter.Sleep(ctx, interruptionInterval)
		}
	}
}

func (ins *installer) resumeServer(t *ledger.Change, server render.Manifest) {
	log := ins.log.WithField("pod", server.String())
	if err := ins.renewAttempt(t, server); err != nil {
		log.WithError(err).Warn("failed to rewrite the manifest; the kubelet will start the API server with a delay")
		return
	}
	log.Info("starting the API server, because etcd is running")
}

// renewAttempt writes an installed manifest again, so that the kubelet replaces its Pod. It leaves the reserved disk space
// to the rollback.
func (ins *installer) renewAttempt(t *ledger.Change, m render.Manifest) error {
	if ins.node.KubeletProcess() != t.Kubelet { // See canKubeletReplacePods.
		return errors.New("the kubelet has restarted")
	}
	scan, err := ins.dir.Scan()
	if err != nil {
		return err
	}
	if !manifestset.Contains(scan.Pods(), m) {
		return errEditedAgain
	}
	attempt, err := ins.ledger.NewAttempt(scan, 1)
	if err != nil {
		return err
	}
	return replaceUnlessEdited(ins.dir, *scan.Pods().Of(m.File), m, attempt)
}

// refreshStamps gives the old manifests of pending changes the stamps that an interruption has written. Their Pods would
// otherwise count as missing.
func (ins *installer) refreshStamps(pending []manifestdir.Change) {
	scan, _ := ins.dir.Scan() // The next write reports the error.
	for i, change := range pending {
		if change.Old != nil && manifestset.Contains(scan.Pods(), *change.Old) {
			pending[i].Old = scan.Pods().Of(change.File)
		}
	}
}
