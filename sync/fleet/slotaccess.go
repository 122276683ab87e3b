package fleet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// These are the names of the writes that CheckSlotAccess tries. They are stored. Do not change them.
const (
	writeAuthorizeUpdate = "authorizeUpdate"
	writeCreateLease     = "createLease"
	writeUpdateLease     = "updateLease"
	writePatchNode       = "patchNode"
)

const (
	// slotReadsTimeout limits the reads of a check together, because the caller cannot feed the watchdog between them. The
	// writes add apiclient.DefaultTimeout.
	slotReadsTimeout = 20 * time.Second
	// probeGroup is the rollout group of the dry run in a cluster that has no slot.
	probeGroup = "perch-probe"
	// probeCommit differs from every commit, because a policy may judge only the values that a write changes.
	probeCommit = "0000000000000000000000000000000000000000"
)

// CheckSlotAccess sends the requests with which an agent takes a rollout slot to one API server, and changes nothing. It
// returns an error unless the server serves the reads, and otherwise the result of the dry run of each write, by its name.
//
// The dry runs are the writes for a slot that exists, so a policy has no reason to treat them differently. The result lacks
// the patch if the Node is gone, and the update if no slot is free or held by this node.
func CheckSlotAccess(ctx context.Context, agent apiclient.Access, server apiclient.Server) (map[string]error, error) {
	client, err := apiclient.NewDirectClient(agent, server)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	probe := &slotProbe{client: client, agent: agent, leasesPath: (&apiclient.Client{Access: agent}).LeasesPath()}
	if err := probe.read(ctx); err != nil {
		return nil, err
	}

	// The writes are concurrent, because a webhook that hangs delays each of them.
	results := map[string]error{}
	var mutex sync.Mutex
	var requests sync.WaitGroup
	for write, request := range probe.listWrites() {
		request.IsDryRun = true
		requests.Go(func() {
			err := client.Do(ctx, request, nil)
			if hasPassed(write, err) {
				err = nil
			}
			mutex.Lock()
			defer mutex.Unlock()
			results[write] = err
		})
	}
	requests.Wait()
	return results, nil
}

// slotProbe holds what the reads of one check have found.
type slotProbe struct {
	client     *apiclient.DirectClient
	agent      apiclient.Access
	leasesPath string

	hasNode bool
	leases  coordinationv1.LeaseList
}

// newUnusedPath returns the path of a Lease that does not exist. The name is new each time, because an API server caches the
// decisions of an authorization webhook for up to five minutes. It has only digits, so that the log recognizes a repeated error.
func (p *slotProbe) newUnusedPath() string {
	return fmt.Sprintf("%s/%s-%020d", p.leasesPath, probeGroup, rand.Uint64()) //nolint:gosec // The name is no secret.
}

func (p *slotProbe) read(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, slotReadsTimeout)
	defer cancel()
	get := func(path string, header http.Header, out any) error {
		return p.client.Do(ctx, apiclient.Request{Method: http.MethodGet, Path: path, Header: header}, out)
	}
	nodePath := apiclient.NodePath(p.agent.Node)
	err := get(nodePath, nil, nil)
	p.hasNode = err == nil
	if err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
		return err
	}
	if err := get(p.newUnusedPath(), nil, nil); err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) {
		return err
	}
	// The default media type is for the metadata of a single object.
	if err := get(path.Dir(nodePath)+"?limit=1", http.Header{"Accept": {"application/json"}}, nil); err != nil {
		return err
	}
	return get(p.leasesPath+"?labelSelector="+url.QueryEscape(LabelGroup), nil, &p.leases)
}

func (p *slotProbe) listWrites() map[string]apiclient.Request {
	lease, slot := p.selectSlot()
	want := rule.Request{Commit: probeCommit}
	want.Place.Group.Name = slot.Group
	writes := map[string]apiclient.Request{
		// The authorizer's decision for a real slot may be cached, so this invalid body asks it again.
		writeAuthorizeUpdate: {Method: http.MethodPut, Path: p.newUnusedPath(), Body: struct{}{}},
		writeCreateLease:     {Method: http.MethodPost, Path: p.leasesPath, Body: newSlotLease(p.agent, slot.Index, want)},
	}
	// Admission takes the update of a missing Lease for a creation, and perch's own policy denies that of another node's Lease.
	if lease != nil && (slot.Holder == "" || slot.Holder == p.agent.Node) {
		setHolder(lease, p.agent.Node, want)
		lease.TypeMeta = leaseType
		lease.ManagedFields = nil
		writes[writeUpdateLease] = apiclient.Request{Method: http.MethodPut, Path: p.leasesPath + "/" + url.PathEscape(lease.Name), Body: lease}
	}
	if p.hasNode {
		patch := map[string]nodeMetadata{"metadata": {"labels": {LabelCommit: probeCommit}, "annotations": {AnnotationDesired: probeCommit}}}
		writes[writePatchNode] = apiclient.Request{Method: http.MethodPatch, Path: apiclient.NodePath(p.agent.Node), Body: patch}
	}
	return writes
}

// selectSlot returns this node's slot, or else a free one, or else any. If there is none, it returns an imaginary slot without
// a Lease.
func (p *slotProbe) selectSlot() (selected *coordinationv1.Lease, selectedSlot rule.Slot) {
	selectedSlot.Group = probeGroup
	for i := range p.leases.Items {
		lease := &p.leases.Items[i]
		slot, isSlot := parseSlot(lease)
		switch {
		case !isSlot:
		case slot.Holder == p.agent.Node:
			return lease, slot
		case selected == nil, slot.Holder == "":
			selected, selectedSlot = lease, slot
		}
	}
	return selected, selectedSlot
}

// hasPassed reports whether an error arises only after the step that a dry run tests. No other status is harmless, because a
// webhook chooses that of its denial, by default 400 (k8s.io/apiserver/pkg/admission/plugin/webhook/errors, ToStatusErr). The
// conflict of an update precedes validating admission, so the caller must try again.
func hasPassed(write string, err error) bool {
	switch write {
	case writeAuthorizeUpdate: // The handler checks the name in the body first (k8s.io/apiserver/pkg/endpoints/handlers, UpdateResource).
		return apiclient.HasStatusCode(err, http.StatusBadRequest)
	case writeCreateLease: // Admission precedes storage (k8s.io/apiserver/pkg/registry/generic/registry, Store.create).
		return apiclient.IsAlreadyExists(err)
	default:
		return false
	}
}
