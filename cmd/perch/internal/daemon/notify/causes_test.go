package notify

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestWatcher_LeadsToTheCommitThatChangedThePods(t *testing.T) {
	readme := state.Origin{Digest: "d-b", Commit: "c-readme", Subject: "Edit the README", Author: "Eve <eve@example.com>"}
	flag := state.Origin{Digest: "d-b", Commit: "c-flag", Subject: "Tell <!channel>", Author: "Ann <ann@example.com>"}
	causes := state.Causes{Commits: []state.Cause{{Commit: flag.Commit, Subject: flag.Subject, Author: flag.Author}}}
	change := func(outcome lifecycle.Outcome) state.Record {
		return state.Record{Origin: readme, From: "d-a", Kind: state.KindUpdate, Outcome: outcome, Causes: causes}
	}
	rolledBack := healthy("a").withRecord(change(lifecycle.RolledBack))
	rolledBack.Rejected = []status.Rejection{{Digest: readme.Digest, Commit: readme.Commit, Subject: readme.Subject, Time: start}}
	degraded := healthy("a").unhealthy("b")
	degraded.InProgress.To = readme
	degraded.InProgress.Causes = causes
	failingLater := runs(&readme).withRecord(state.Record{Origin: flag, From: "d-a", Outcome: lifecycle.Confirmed}).restarted().
		synced(func(last *state.LastSync) {
			last.Warnings = []state.Warning{{Kind: state.WarningPod, Message: "it fails"}}
		})

	for name, test := range map[string]struct {
		before, after Seen
		want          Kind
	}{
		"a confirmation":                    {healthy("a"), runs(&readme).withRecord(change(lifecycle.Confirmed)), Confirmed},
		"a rollback":                        {healthy("a"), rolledBack, RolledBack},
		"an unfinished change":              {healthy("a"), degraded, Degraded},
		"a failure after the README's edit": {failingLater, failingLater, Degraded},
	} {
		t.Run(name, func(t *testing.T) {
			events := NewWatcher(nil, test.before.Node).Next(test.after.Node)
			if len(events) != 1 || events[0].Kind != test.want {
				t.Fatalf("got %+v, want one event %s", events, test.want)
			}
			text := formatSlackText("", "n", events[0])
			if want := "commit c-readme\nchanged by c-flag (Ann): Tell &lt;!channel&gt;"; !strings.Contains(text, want) {
				t.Errorf("got %q, want %q", text, want)
			}
			body := string(encodeBody("json", "", "n", events[0]))
			if want := `"causes":{"commits":[{"commit":"c-flag"`; strings.Count(body, want) != 1 {
				t.Errorf("got %s, want %s once", body, want)
			}
		})
	}
}
