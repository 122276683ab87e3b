package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/state"
)

// renderRetryInterval is how long a render error is cached if the commit's content did not cause it, for example a
// timeout on a busy machine. Rendering is not retried at each poll, because the commit may be crafted to be expensive.
const renderRetryInterval = 10 * time.Minute

// Source fetches the commit that the followed branch or tag points to. It is implemented by gitsrc.Source.
type Source interface {
	Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error)
	Follows() string
	AskAnew()
}

// Poller fetches commits and renders them for one node. The files of a commit expire at the next fetch, so the Poller
// hands out only rendered revisions. It is safe for concurrent use.
type Poller struct {
	Source Source
	// Path is the directory of the fleet file in the repository, as clusterdir.Clean returns it.
	Path  string
	Node  nodeselect.Node
	Store *state.Store
	Log   logrus.FieldLogger
	// ManifestDir is the kubelet's staticPodPath. The Poller reads it to find the place of a new node in the history, and
	// to warn about unrecognized control planes.
	ManifestDir string
	// PlainHTTP lists the unauthenticated URLs that Source may use. They are recorded with each accepted commit.
	PlainHTTP []string
	// Render replaces render.OverlaysWithVariables if it is not nil.
	Render Renderer
	// DescribeGraph defaults to the Describer of Path.
	DescribeGraph clusterdir.Describer

	mutex     sync.Mutex
	scope     *gitsrc.Scope
	fleetFile fleetFile
	cache     renderCache
	ancestors ancestorCache
	graphs    graphCache
	causes    causeCache
	// head is the commit of the last fetch, or nil if that has failed.
	head     *gitsrc.Commit
	ancestry ancestryCache
	// selected is the result of the last poll in which the newest commit could be rendered.
	selected PollResult
	// published holds what latest returns, which must not wait for a poll.
	published atomic.Pointer[publishedPoll]
	// fetchErr is the error of the last poll if that has found no acceptable commit.
	fetchErr error
	// faults is nil until the Poller belongs to an Agent.
	faults *faults.Set
}

// PollResult is the newest commit, or the next step towards it, rendered for this node.
type PollResult struct {
	// Revision identifies the commit even if Err is set, provided that one was fetched.
	Revision state.Revision
	// Err explains why the revision cannot be used. OutcomeOf maps it to the outcome of a sync.
	Err error

	fetch fetchResult
	// newest identifies the newest commit, which differs from Revision while a barrier is ahead.
	newest          state.Origin
	newestManifests render.Manifests
	step            step
	// selectedAt is the running commit for which the step was selected.
	selectedAt string
}

// fetchResult describes one request to the Git server.
type fetchResult struct {
	commit        *commitInfo // commit is nil if no acceptable commit was fetched.
	err           error       // err is set if the request is complete, and commit is nil.
	fetchedAt     time.Time
	isNew         bool // isNew is true if the commit has not been accepted before.
	isComplete    bool // isComplete is false if the request was canceled or never sent.
	isUnreachable bool // isUnreachable is true if no server responded.
	isRefused     bool // isRefused is true if the server offered a commit that this node does not accept.
}

// commitInfo holds the metadata of a gitsrc.Commit, which stay valid after the next fetch.
type commitInfo struct {
	hash string
	// lastChange is the commit that the node treats as the newest. Without a path, it is equal to hash.
	lastChange string
	subject    string
	signer     string
	warning    string
	time       time.Time
	accepted   gitsrc.Accepted
	fallback   error // fallback is the error of source.url if the commit came from a mirror.
}

// renderCache holds the result of rendering the last commit, so that an idle poll costs only one request to Git.
type renderCache struct {
	revision   state.Revision
	err        error
	isAccepted bool      // isAccepted is true once the commit is recorded as accepted.
	expiresAt  time.Time // expiresAt is zero if the result is valid for as long as the commit is the newest.
}

func (c renderCache) isValidFor(commit string) bool {
	return c.revision.Commit == commit && !isDue(c.expiresAt)
}

// Poll fetches the newest commit, and selects, renders and validates this node's manifests. It writes only to the
// cache of the repository.
func (p *Poller) Poll(ctx context.Context) PollResult {
	return p.pollFrom(ctx, p.readPosition(p.Store.State()))
}

// pollFrom is like Poll, but does not read the state, so it may run while the node is changing.
func (p *Poller) pollFrom(ctx context.Context, at position) PollResult {
	p.mutex.Lock()
	defer p.publishAndUnlock()
	result := p.fetchAndRender(ctx, at)
	if errors.Is(result.Err, gitsrc.ErrDamagedCache) { // go-git notices only when it reads. The next fetch clones again.
		result = p.fetchAndRender(ctx, at)
	}
	return result
}

// Invalidate makes the next poll retry the requests and renders whose failures are cached.
func (p *Poller) Invalidate() {
	p.mutex.Lock()
	defer p.publishAndUnlock()
	p.Source.AskAnew()
	if !p.cache.expiresAt.IsZero() {
		p.cache = renderCache{}
	}
	p.ancestors = ancestorCache{}
	p.graphs = graphCache{}
}

// latest returns the commit that was rendered last, and reports whether it is recorded as accepted.
func (p *Poller) latest() (result PollResult, isAccepted bool) {
	last := cmp.Or(p.published.Load(), &publishedPoll{})
	return last.result, last.isAccepted
}

type publishedPoll struct {
	result     PollResult
	isAccepted bool
}

// publishAndUnlock ends a call that may have changed the result of latest.
func (p *Poller) publishAndUnlock() {
	defer p.mutex.Unlock()
	last := &publishedPoll{result: p.selected, isAccepted: p.cache.isAccepted}
	if p.cache.err != nil || p.cache.revision.Commit != p.selected.newest.Commit {
		last.result = PollResult{Revision: p.cache.revision, Err: p.cache.err}
	}
	p.published.Store(last)
}

// lastFetchError returns the error of the last poll if that has found no acceptable commit.
func (p *Poller) lastFetchError() error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return p.fetchErr
}

// fetchHead fetches the newest commit without rendering it.
func (p *Poller) fetchHead(ctx context.Context) (fetchResult, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	_, result, err := p.fetch(ctx)
	return result, err
}

// accept durably records a fetched commit before it is applied. From then on only its descendants are accepted.
func (p *Poller) accept(fetch fetchResult) error {
	p.mutex.Lock()
	defer p.publishAndUnlock()
	commit := fetch.commit
	if commit == nil {
		return nil
	}
	if fetch.isNew {
		log := p.Log.WithField("commit", state.Origin{Commit: commit.hash}.ShortCommit())
		if commit.warning != "" {
			log.Warn(commit.warning)
		}
		log.WithField("signer", commit.signer).WithField("subject", commit.subject).Debug("new commit")
		if err := p.Store.SaveAccepted(commit.accepted, p.PlainHTTP...); err != nil {
			return err
		}
	} else if !p.Store.HasRecordedPlainHTTP(p.PlainHTTP) {
		p.Store.SaveAccepted(commit.accepted, p.PlainHTTP...) //nolint:errcheck // The next poll tries again, and a full disk must not fail this one.
	}
	if commit.lastChange == p.cache.revision.Commit {
		p.cache.isAccepted = true
	}
	return nil
}

func (p *Poller) fetchAndRender(ctx context.Context, at position) PollResult {
	commit, fetch, err := p.fetch(ctx)
	if fetch.isComplete {
		p.fetchErr = err
	}
	if err != nil {
		return PollResult{Err: err, fetch: fetch}
	}
	revision, err := p.renderCached(ctx, commit, &p.cache)
	result := PollResult{Revision: revision, Err: err, fetch: fetch}
	if err != nil {
		return result
	}
	result = p.renderStep(ctx, commit, result, at)
	result.newest = revision.Origin
	result.newestManifests = revision.Manifests
	result.selectedAt = at.running
	if p.cache.revision.Commit == commit.Hash { // A canceled render is not cached.
		p.selected = result
		p.selected.fetch = fetchResult{}
	}
	return result
}

// renderCached renders a commit, unless the cache holds its result.
func (p *Poller) renderCached(ctx context.Context, commit *gitsrc.Commit, cache *renderCache) (state.Revision, error) {
	if cache.isValidFor(commit.Hash) {
		return cache.revision, cache.err
	}
	revision, err := p.renderCommit(ctx, commit)
	if isNewest := cache == &p.cache; isNewest && err == nil {
		p.faults.Record(unrecognizedFault, p.checkRecognized(revision.Manifests))
	}
	if ctx.Err() == nil && !errors.Is(err, gitsrc.ErrDamagedCache) {
		*cache = renderCache{revision: revision, err: err}
		if err != nil && !isContentError(err) {
			cache.expiresAt = time.Now().Add(renderRetryInterval)
		}
	}
	return revision, err
}

// fetch requests the newest commit, and verifies that it may follow the one that was accepted last.
func (p *Poller) fetch(ctx context.Context) (*gitsrc.Commit, fetchResult, error) {
	previous, err := p.Store.LoadAccepted(p.Source.Follows())
	if err != nil {
		return nil, fetchResult{}, err
	}
	head, err := p.Source.Fetch(ctx, previous)
	p.head = head
	if err != nil {
		// A poll that a shutdown has interrupted is incomplete, because it is no evidence about the server.
		result := fetchResult{err: err, isComplete: ctx.Err() == nil, isRefused: isRefusedBySource(err)}
		result.isUnreachable = result.isComplete && !result.isRefused && !isRefUnusable(err)
		return nil, result, err
	}
	commit, err := p.skipUnrelatedCommits(ctx, head, previous)
	if err != nil {
		return nil, fetchResult{err: err, isComplete: ctx.Err() == nil}, err
	}
	info := &commitInfo{
		hash:       head.Hash,
		lastChange: commit.Hash,
		subject:    head.Subject,
		signer:     commit.Signer,
		warning:    commit.Warning,
		time:       head.Time,
		accepted:   commit.Accepted,
		fallback:   commit.Fallback,
	}
	return commit, fetchResult{commit: info, fetchedAt: time.Now(), isNew: commit.Accepted != previous, isComplete: true}, nil
}

// renderCommit renders a commit for this node. The revision identifies the commit even after an error.
func (p *Poller) renderCommit(ctx context.Context, commit *gitsrc.Commit) (state.Revision, error) {
	manifests, renderErr := p.fleetFile.renderManifests(ctx, clusterdir.Open(commit.FS(), p.Path), p.Node, p.selectRenderer())
	if errors.As(renderErr, new(*missingFleetFileError)) {
		renderErr = fmt.Errorf("%w; if it is elsewhere, set source.path in the agent configuration to its directory", renderErr)
	} else if renderErr != nil && p.Path != clusterdir.Root {
		renderErr = fmt.Errorf("in %s: %w", p.Path, renderErr)
	}
	if fileErr, ok := errors.AsType[strictyaml.FileError](renderErr); ok && fileErr.File == nodeselect.File {
		renderErr = fmt.Errorf("invalid fleet file: %w", renderErr) // The agent configuration has the same file name.
	}
	windows, windowErr := p.fleetFile.fleet.Windows(p.Node)
	place, placeErr := p.fleetFile.fleet.Place(p.Node)
	revision := state.Revision{
		Origin:    state.Origin{Digest: manifests.Digest(), Commit: commit.Hash, Subject: commit.Subject, Author: commit.Author, Time: commit.Time},
		Source:    state.SourceGit,
		Manifests: manifests,
		Overrides: p.fleetFile.fleet.Overrides,
		Windows:   windows,
		Place:     place,

		IgnoresWindows: commit.Urgent && p.fleetFile.fleet.AllowUrgent,
	}
	err := errors.Join(renderErr, windowErr, placeErr)
	if err == nil {
		revision.ContentID, err = p.contentID(ctx, commit)
	}
	if err == nil {
		tree := clusterdir.Open(commit.FS(), p.Path)
		revision.AgentSettings, err = render.ReadAgentSettings(ctx, tree, p.fleetFile.data, p.fleetFile.fleet)
	}
	if err != nil {
		return revision, &renderError{commit: commit.String(), cause: err}
	}
	return revision, nil
}

func (p *Poller) selectRenderer() Renderer {
	if p.Render == nil {
		return render.OverlaysWithVariables
	}
	return p.Render
}

// renderErrorHint returns the advice that is appended to a render error.
func renderErrorHint(err error) string {
	switch {
	case errors.As(err, new(*nodeselect.NoMatchError)): // This error contains its own advice.
		return ""
	case isContentError(err), errors.As(err, new(*fs.PathError)):
		return "; push a fix"
	default:
		return "; rendering is retried after " + duration.HumanDuration(renderRetryInterval) + ", or immediately by `perch sync`"
	}
}

// isContentError reports whether the content of a commit caused an error, so that a retry would fail in the same way.
func isContentError(err error) bool {
	return errors.As(err, new(render.Problems)) || errors.As(err, new(strictyaml.Problems))
}
