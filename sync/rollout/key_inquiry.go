package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file asks etcd whether stored objects need a key that only the API server of an unfinished change has. An unready
// API server accepts writes for as long as it runs, so only etcd can tell.

const (
	// inquiryStepTimeout limits one step of an inquiry, because an outage may last until the step ends.
	inquiryStepTimeout = 2 * time.Second
	// inquiryRetryInterval is the delay after etcd has failed to respond, and the first delay before a finished inquiry
	// is repeated.
	inquiryRetryInterval = 5 * time.Second
	// maxInquiryInterval limits the delay between inquiries, which doubles so that a degraded node does not keep
	// reading all of etcd.
	maxInquiryInterval = 10 * time.Minute
)

// droppedServer is an API server of a change whose encryption configuration does not remain on the node.
type droppedServer struct {
	manifest render.Manifest
	// revision contains the API server. It has only a digest if the change has replaced it.
	revision state.Origin
	// search is nil unless the remaining API server is known to lack one of the keys.
	search *keysurvey.Search
}

// describeLocation tells an operator where the keys of the API server are.
func (s droppedServer) describeLocation() string {
	source := "revision " + s.revision.Short()
	if s.revision.Commit != "" {
		source = "commit " + s.revision.ShortCommit()
	}
	config := manifestset.LocateEncryptionConfig(&s.manifest)
	if config == "" {
		return "the identity provider, because " + source + " has no encryption configuration"
	}
	return fmt.Sprintf("in %s on this node, as %s configures it", config, source)
}

// neededKeyError reports stored objects that only a dropped API server can read.
type neededKeyError struct {
	server droppedServer
	// objects names the resource and the key, as in "secrets that need the aescbc key first".
	objects string
}

func (e *neededKeyError) Error() string {
	return fmt.Sprintf("etcd has %s; that key is %s", e.objects, e.server.describeLocation())
}

// keyInquiry searches etcd in short steps. It uses neither the state nor the manifest directory, so a health check may
// advance it. The zero value has nothing to search for.
type keyInquiry struct {
	// subject identifies the change, and the API server that remains.
	subject string
	servers []droppedServer
	storage keysurvey.Reader

	// isFinished is true once all objects have been read.
	isFinished bool
	// advancedAt is when the last object was read, and err is why the last step has not finished.
	advancedAt time.Time
	err        error
	// dueAt is the time of the next step, and delays yields the delay between two inquiries.
	dueAt  time.Time
	delays backoff.ExponentialBackOff
	// stalls counts the steps that have failed without reading an object. isStalled is true if the last one has.
	stalls    int
	isStalled bool
	// restartAt is the earliest time at which a stalled inquiry starts again.
	restartAt time.Time
}

// newInquiry returns the inquiry that must precede the replacement of some API servers by the remaining one.
func (k *encryptionKeeper) newInquiry(
	servers []droppedServer, remaining render.Manifest, installed render.Manifests,
) *keyInquiry {
	for i, server := range servers {
		pair := k.store.WithVolumes(render.Manifests{server.manifest, remaining})
		servers[i].search = keysurvey.NewForUndo(k.volumeDir, installed, pair[0], pair[1])
	}
	delays := backoff.ExponentialBackOff{InitialInterval: inquiryRetryInterval, MaxInterval: maxInquiryInterval, Multiplier: 2}
	return &keyInquiry{servers: servers, storage: k.storage, delays: delays}
}

// listDroppedServers returns the API servers that a change may have started, unless they have the encryption
// configuration of the remaining one. The newest revision comes first.
func (k *encryptionKeeper) listDroppedServers(
	change state.Transaction, remaining render.Manifest, installed render.Manifests,
) []droppedServer {
	// Releases before 0.11.0 do not record the fact, but each of their writes has a higher attempt than the change.
	current := manifestset.FindAPIServer(installed)
	isWritten := current != nil && current.Stamp.Attempt > change.Attempt
	if !change.HasChangedEncryption && !isWritten {
		return nil
	}
	revisions := []state.Origin{change.To}
	for _, digest := range change.ReplacedDigests {
		revisions = append(revisions, state.Origin{Digest: digest})
	}
	var servers []droppedServer
	for _, revision := range revisions {
		set, _ := k.ledger.LoadRevision(revision.Digest) // A lost revision must not prevent a rollback or a fix.
		server := manifestset.FindAPIServer(set)
		isListed := slices.ContainsFunc(servers, func(s droppedServer) bool {
			return !manifestset.ChangesEncryption(&s.manifest, server)
		})
		if manifestset.ChangesEncryption(&remaining, server) && !isListed {
			servers = append(servers, droppedServer{manifest: *server, revision: revision})
		}
	}
	return servers
}

// askEtcdBriefly returns the key that stored objects need if the next API server replaces an unfinished change. It returns
// nil if etcd does not show one at once, because a fix must not wait for etcd.
func (k *encryptionKeeper) askEtcdBriefly(ctx context.Context, p *plan, next render.Manifest) *neededKeyError {
	if p.replaces == nil {
		return nil
	}
	inquiry := k.newInquiry(k.listDroppedServers(*p.replaces, next, p.inPlace), next, p.inPlace)
	inquiry.advance(ctx)
	return inquiry.findNeededKey()
}

// advance reads etcd for at most inquiryStepTimeout. A finished inquiry starts again, unless it has found a needed key.
func (q *keyInquiry) advance(ctx context.Context) {
	if q.findNeededKey() != nil {
		return
	}
	if q.isFinished {
		q.restart()
	}
	ctx, cancel := context.WithTimeout(ctx, inquiryStepTimeout)
	defer cancel()
	hasAdvanced := false
	onProgress := func() {
		hasAdvanced = true
		q.advancedAt = time.Now()
		if q.findNeededKey() != nil {
			cancel()
		}
	}
	q.err = nil
	for i := range q.servers {
		// A search that hangs uses up the step, so the next step begins with another one.
		if server := q.servers[(q.stalls+i)%len(q.servers)]; server.search != nil {
			q.err = cmp.Or(q.err, server.search.Continue(ctx, q.storage, onProgress))
		}
	}
	q.isFinished = q.err == nil
	q.isStalled = !q.isFinished && !hasAdvanced
	switch {
	case q.isFinished:
		q.dueAt = time.Now().Add(q.delays.NextBackOff())
	case hasAdvanced:
		q.dueAt = time.Now()
	default:
		q.stalls++
		q.dueAt = time.Now().Add(inquiryRetryInterval)
	}
}

// advanceIfDue calls advance unless the last step was too recent. A stalled inquiry is repeated as often as a finished one:
// an etcd for events that hangs must not hide an object that the main etcd has received since it was read.
func (q *keyInquiry) advanceIfDue(ctx context.Context) {
	now := time.Now()
	if now.Before(q.dueAt) {
		return
	}
	if q.isStalled && !now.Before(q.restartAt) {
		q.restart()
		q.restartAt = now.Add(q.delays.NextBackOff())
	}
	q.advance(ctx)
}

// restart forgets all objects that have been read.
func (q *keyInquiry) restart() {
	for _, server := range q.servers {
		if server.search != nil {
			server.search.Restart()
		}
	}
	q.isFinished = false
	q.dueAt = time.Time{}
}

// findNeededKey returns nil unless an object has been found that the remaining API server cannot read.
func (q *keyInquiry) findNeededKey() *neededKeyError {
	for _, server := range q.servers {
		if server.search == nil {
			continue
		}
		if sample, isFound := server.search.FindUnreadable(); isFound {
			return &neededKeyError{server: server, objects: sample.String()}
		}
	}
	return nil
}

// isCleared reports whether etcd has shown that no object needs a key of a server. Objects whose key has the same name,
// but another secret, in the remaining configuration leave that open.
func (q *keyInquiry) isCleared(server droppedServer) bool {
	return q.isFinished && server.search != nil && server.search.Check() == nil
}

// isDisconnected reports whether the agent must not connect to etcd, so that asking again is useless.
func (q *keyInquiry) isDisconnected() bool { return errors.Is(q.err, keysurvey.ErrDisconnected) }
