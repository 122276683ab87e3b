package fakes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// CannotLead is the behavior of a controller manager that is healthy as a standby, and exits as soon as it leads.
const CannotLead = "follower"

// These are the defaults of the controller manager.
const (
	// ElectionInterval is how often its instances try to acquire or renew their Lease.
	ElectionInterval = 2 * time.Second
	leaseDuration    = 15 * time.Second
)

// Election is a fake leader election among the Pods that several kubelets run from the same file.
type Election struct {
	File string
	// Random selects the winner among the candidates.
	Random *rand.Rand

	mutex    sync.Mutex
	kubelets []*Kubelet
	holder   *Kubelet
	lease    health.Lease
}

// Join adds the Pod of a kubelet to the candidates.
func (e *Election) Join(k *Kubelet) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	e.kubelets = append(e.kubelets, k)
	k.Election = e
}

// Step lets the holder renew the Lease, or a candidate acquire it once it has expired. It must be called every
// ElectionInterval.
func (e *Election) Step() {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if e.holder != nil && e.identify(e.holder) == e.lease.Holder {
		e.lease.RenewedAt = time.Now()
		return
	}
	if time.Since(e.lease.RenewedAt) < leaseDuration {
		return
	}
	for _, i := range e.Random.Perm(len(e.kubelets)) {
		k := e.kubelets[i]
		if identity := e.identify(k); identity != "" {
			e.holder = k
			e.lease = health.Lease{Holder: identity, AcquiredAt: time.Now(), RenewedAt: time.Now(), Duration: leaseDuration}
			if manifest, _ := k.RunningManifest(e.File); behaviorOf(manifest.Pod.Spec.Containers[0]) == CannotLead {
				k.Crash(e.File)
			}
			return
		}
	}
}

// identify returns the identity of the process that a kubelet runs, or an empty string if there is none.
func (e *Election) identify(k *Kubelet) string {
	if _, err := k.RunningManifest(e.File); err != nil {
		return ""
	}
	startedAt, restarts := k.InspectContainer(e.File)
	return fmt.Sprintf("%d_%d_%d", k.ExtraDelay, startedAt.UnixNano(), restarts)
}

// HasWorkingLeader reports whether a running process has held the Lease for a minute.
func (e *Election) HasWorkingLeader() bool {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	return time.Since(e.lease.RenewedAt) < leaseDuration && e.lease.RenewedAt.Sub(e.lease.AcquiredAt) >= time.Minute
}

// ReadLease fakes health.Leases.ReadLease.
func (k *Kubelet) ReadLease(_ context.Context, manifest render.Manifest) (health.Lease, error) {
	e := k.Election
	if e == nil || e.File != manifest.File {
		return health.Lease{}, controlplane.ErrNoElection
	}
	e.mutex.Lock()
	defer e.mutex.Unlock()
	lease := e.lease
	lease.Name = "kube-system/" + manifest.Name
	lease.IsLocal = e.holder == k
	return lease, nil
}
