// Package clusterchecks verifies that a cluster still does for its clients what it did before a change. Healthy Pods do not
// show that.
//
// Before the change, a Checker finds out whether the control-plane endpoint, admission and the agent's own access work.
// Whatever did must also work during the last health check, which a Watch follows.
package clusterchecks

import (
	"cmp"
	"context"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Waiter keeps the node's stand-ins and volumes working during a slow step.
type Waiter interface {
	RunBlocking(ctx context.Context, step func())
	ReportProgress(step string)
}

// Checker runs the checks of one node.
type Checker struct {
	prober Prober
	store  *state.Store
	waiter Waiter
	log    logrus.FieldLogger

	// digestDroppingEndpoint is the last revision that was found to drop the address of an endpoint that answers.
	digestDroppingEndpoint string
	// digestCuttingOffEtcd is the same for a client URL of etcd. After a restart, it also stands for refusedPeerListeners.
	digestCuttingOffEtcd string
	// digestChangingKMS is the same for the settings of a KMS plugin that works.
	digestChangingKMS string
	// refusedPeerListeners is true for each listener of etcd that was in use when a commit last tried to drop it.
	refusedPeerListeners map[controlplane.Endpoint]bool
}

// New returns a Checker.
func New(prober Prober, store *state.Store, waiter Waiter, log logrus.FieldLogger) *Checker {
	refused := findRefusedDigest(store)
	return &Checker{prober: prober, store: store, waiter: waiter, log: log, digestCuttingOffEtcd: refused, digestChangingKMS: refused,
		refusedPeerListeners: map[controlplane.Endpoint]bool{}}
}

// Plan describes a change that has not begun.
type Plan struct {
	Next state.Revision
	// Installed holds every manifest in the manifest directory.
	Installed render.Manifests
	Changes   []manifestdir.Change
}

// Prober returns the component that sends the requests.
func (c *Checker) Prober() Prober { return c.prober }

// Watch follows the endpoint, admission and the agent's access during one installation.
type Watch struct {
	prober   Prober
	endpoint *kubeapi.Endpoint
	// admission outlasts a health check that starts again, so that a verdict is requested only once.
	admission admissionChecker
	access    accessChecker
}

// NewWatch returns a Watch of whatever worked before a change.
func (c *Checker) NewWatch(change state.Transaction) *Watch {
	if change.Endpoint != nil {
		change.Endpoint = new(*change.Endpoint) // The checks update the addresses, but not those in the stored change.
	}
	admission := admissionChecker{prober: c.prober, isSettled: !change.NeedsAdmission}
	access := accessChecker{prober: c.prober, required: Access{IsNeeded: change.NeedsAccess, Writes: change.AgentWrites}}
	return &Watch{prober: c.prober, endpoint: change.Endpoint, admission: admission, access: access}
}

// NewCheck returns the checks for one health check of the given Pods. They succeed at once while isSkipped returns true.
func (w *Watch) NewCheck(running render.Manifests, isSkipped func() bool) health.ClusterCheck {
	endpoint := &endpointChecker{prober: w.prober, endpoint: w.endpoint, isEtcdHost: controlplane.IsEtcdHost(running.ListPods())}
	w.access.reset()
	return func(ctx context.Context, isHealthy bool, _ func(render.Manifest) int32) (bool, error) {
		if isSkipped() {
			return true, nil
		}
		// Admission comes second, because one request can block for as long as the endpoint may be down.
		if isAnswering, err := endpoint.check(ctx, isHealthy); !isAnswering {
			return false, err
		}
		if isAdmitting, err := w.admission.check(ctx, running, isHealthy); !isAdmitting {
			return false, err
		}
		return w.access.checkAccess(ctx, running, isHealthy)
	}
}

// SharedAdmissionFailure returns the error of a dry run that has failed on another node too, or nil.
func (w *Watch) SharedAdmissionFailure() error {
	return cmp.Or(w.admission.sharedFailure, w.access.sharedFailure)
}
