package simulator

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// heard is what a node has told those who are notified.
type heard struct {
	news    []notices.Payload // each once, as they have arrived
	from    *process          // the newest
	podNews []notices.Kind    // These are the notifications about failing Pods.
}

// hear receives notifications. Some it takes and says all the same that it has no time. They come again, and it knows them by their id.
func (n *simNode) hear(w http.ResponseWriter, r *http.Request) {
	var news notices.Payload
	if err := json.NewDecoder(r.Body).Decode(&news); err != nil {
		n.world.t.Error(err)
	}
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.deaf || time.Now().Before(n.flaky) {
		w.Header().Set("Retry-After", "900") // which is longer than any wait that is left to chance
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if n.deaf || slices.ContainsFunc(n.news, func(before notices.Payload) bool { return before.ID == news.ID }) {
		return
	}
	n.traceNotification(news)
	if strings.Contains(news.Message, password) {
		n.world.fault("plaintext: node %s sends a decrypted Secret: %s", n.name, news.Message)
	}
	n.checkIsPublic("a notification", fmt.Sprintf("%+v", news))
	n.world.say(n.name, "tells: %s %s", news.Kind, news.Message)
	if news.Reason == string(state.WarningPod) {
		n.podNews = append(n.podNews, news.Kind)
		return
	}
	if last := len(n.news) - 1; last >= 0 && n.from == n.process && sameNews(n.news[last], news) {
		n.world.fault("once: node %s tells twice that it is %s: %s", n.name, news.Kind, news.Message)
	}
	if news.Kind == notices.Warning { // it is about no revision
		return
	}
	n.stands(news)
	n.from, n.news = n.process, append(n.news, news)
}

// sameNews is about the same thing: a person who reads both asks himself what has happened since.
func sameNews(a, b notices.Payload) bool {
	if a.Kind != b.Kind || !reflect.DeepEqual(a.Revision, b.Revision) {
		return false
	}
	switch a.Kind {
	case notices.RolledBack, notices.Stale: // it was tried once more; Git was heard of in between
		return false
	case notices.Refused:
		isRetried := b.Reason == state.ReasonRehearsal && b.Revision.Digest != "" && !a.Time.Equal(b.Time)
		return a.Message == b.Message && !isRetried
	}
	return true
}

// stands sees that what a node tells is on its disk: else the next agent may say something else.
func (n *simNode) stands(news notices.Payload) {
	if news.Revision == nil || news.Kind != notices.Confirmed && news.Kind != notices.RolledBack {
		return
	}
	stored, err := n.stores()
	is := func(r state.Record) bool { return r.Digest == news.Revision.Digest }
	runs := stored.Confirmed != nil && stored.Confirmed.Digest == news.Revision.Digest || n.ran[news.Revision.Commit] // of which it may be told late
	if err == nil && !slices.ContainsFunc(stored.Records, is) && !(news.Kind == notices.Confirmed && runs) {
		n.world.fault("durable: node %s tells that revision %.12s is %s, and has not stored that", n.name, news.Revision.Digest, news.Kind)
	}
}

// untold is what nobody has been told of a node at rest, or is told wrongly.
func (n *simNode) untold(last string) string {
	stored, err := n.stores()
	if err != nil {
		return err.Error()
	}
	n.mutex.Lock()
	defer n.mutex.Unlock()
	for _, r := range slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)) {
		kind := notices.RolledBack
		if r.Rehearsed {
			kind = notices.Refused
		}
		said := func(p notices.Payload) bool {
			return p.Kind == kind && p.Revision.Digest == r.Digest && p.Time.Equal(r.RejectedAt)
		}
		if !slices.ContainsFunc(n.news, said) && !n.pardoned[""].After(time.Now()) { // whose times those are nobody can tell any more
			return fmt.Sprintf("no notification %s was sent for revision %s at %s", kind, r.Short(), r.RejectedAt)
		}
	}
	if unsaid := n.unsaid(stored); unsaid != "" {
		return unsaid
	}
	if len(n.news) == 0 {
		return "nobody was told anything"
	}
	newest := n.news[len(n.news)-1]
	if same := newest.Confirmed != nil && newest.Confirmed.Digest == stored.Confirmed.Digest; n.world.begin.done && same && newest.Kind != notices.Degraded {
		return "" // the newest commit may have changed nothing here, and undo what was rolled back
	}
	if good := newest.Kind == notices.Confirmed || newest.Kind == notices.Recovered; !good || newest.Confirmed == nil || newest.Confirmed.Commit != last {
		return fmt.Sprintf("the last news is %s of %s", newest.Kind, newest.Time)
	}
	return ""
}

// unsaid is a commit that a node has come to run, and of which nobody was told so. The mutex is held.
func (n *simNode) unsaid(stored state.State) string {
	for i, r := range stored.Records {
		if i+1 < len(stored.Records) && stored.Records[i+1].Started.Sub(r.Ended) < 5*time.Minute {
			continue // one sync has brought both, and what runs now is the news
		}
		said := func(p notices.Payload) bool { return p.Kind == notices.Confirmed && p.Revision.Digest == r.Digest }
		if r.Outcome == lifecycle.Confirmed && r.Commit != "" && r.Started.After(n.world.began) && !slices.ContainsFunc(n.news, said) && n.pardoned[""].Before(time.Now()) {
			return fmt.Sprintf("nobody was told that it runs %s of commit %s since %s", r.Short(), r.ShortCommit(), r.Ended)
		}
	}
	return ""
}
