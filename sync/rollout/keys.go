package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file makes a key reach every API server before any of them uses it, and keeps it there while any of them does.

// otherAPIServer is the API server of another node.
type otherAPIServer struct {
	name string
	// keys is nil if that node has not published them.
	keys *keyring.Summary
}

// checkKeys delays a commit after which this API server and another one could not read each other's objects or tokens.
func (s *SkewChecker) checkKeys(ctx context.Context, p *plan, maxAge time.Duration) error {
	running := p.encryptingAPIServer
	if p.replaces != nil { // The change that is being replaced has not succeeded, so a fix may undo it.
		running = manifestset.FindAPIServer(p.from.Manifests)
	}
	incoming := manifestset.FindAPIServer(p.rehearsalChange().Incoming)
	if running == nil || incoming == nil {
		return nil
	}
	current := s.volumes.ReadKeyring(*running)
	next := s.volumes.ReadKeyring(*incoming)
	if current.Equal(next) {
		return nil
	}
	others, err := s.listOtherAPIServers(ctx, p, maxAge)
	if err != nil {
		return newReadVersionsError(p, err)
	}
	for _, other := range others {
		if err := current.CheckReplacement(next, other.name, other.keys); err != nil {
			reason := fmt.Sprintf("commit %s is waiting because %v; %s; to proceed anyway, run `perch sync --alone`", p.next.ShortCommit(), err, keyring.Advice)
			wait := state.Wait{Check: lifecycle.CheckSkew, Reason: reason, RetryAt: time.Now().Add(skewRetryInterval)}
			// If the change conflicts with this node's own keys, the other nodes cannot go first either.
			wait.NeedsCommit = current.CheckReplacement(next, other.name, nil) != nil
			return &PreflightError{Wait: wait}
		}
	}
	return nil
}

// listOtherAPIServers combines the Nodes with the members of etcd, which need no access to the Kubernetes API. A cluster
// that does not respond delays only a change that needs a slot.
func (s *SkewChecker) listOtherAPIServers(ctx context.Context, p *plan, maxAge time.Duration) ([]otherAPIServer, error) {
	var others []otherAPIServer
	unknown := otherAPIServer{name: "another API server, judged by this node's current keys,"}
	nodes, err := p.Fleet.ReadVersions(ctx, maxAge)
	if err != nil && p.needsSlot() {
		return nil, err
	}
	for _, node := range nodes {
		switch published := node.Published; {
		case published != nil && published.Keys != nil && node.IsInGroup:
			others = append(others, otherAPIServer{name: "the API server of " + node.Name, keys: published.Keys})
		case published != nil && published.Keys != nil && node.IsReady: // It serves requests, whether or not perch still runs there.
			others = append(others, otherAPIServer{name: "the API server of " + node.Name + ", in no rollout group but ready,", keys: published.Keys})
		case published != nil && (published.Keys != nil || published.Running.APIServer != ""), published == nil && node.IsControlPlane:
			others = append(others, unknown)
		}
	}
	if s.cluster.Peers != nil && s.cluster.Peers.Count(ctx, p.inPlace.ListPods()) > len(others) {
		others = append(others, unknown)
	}
	return slices.Compact(others), nil
}

// summarizeKeys returns the keys that other nodes can rely on. Those of a change in progress may still be rolled back.
func (s *SkewChecker) summarizeKeys(inPlace render.Manifests) *keyring.Summary {
	if change := s.store.State().InProgress; change != nil {
		inPlace, _ = s.ledger.LoadRevision(change.From.Digest) // Without the revision, the keys are unknown.
	}
	server := manifestset.FindAPIServer(inPlace)
	if server == nil {
		return nil
	}
	return s.volumes.ReadKeyring(*server).Summarize()
}
