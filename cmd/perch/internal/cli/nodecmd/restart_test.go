package nodecmd

import (
	"errors"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestCheckRestartResult_RequiresARestartAfterTheRequest(t *testing.T) {
	restarted := state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted}
	replaced := state.Record{Kind: state.KindRestart, Outcome: lifecycle.Replaced}
	updated := state.Record{Kind: state.KindUpdate, Outcome: lifecycle.Confirmed}
	for name, tt := range map[string]struct {
		changes     []state.Record
		wantSuccess bool
	}{
		"the Pods have restarted":                     {[]state.Record{restarted}, true},
		"an update has followed the restart":          {[]state.Record{restarted, updated}, true},
		"the request was canceled":                    {nil, false},
		"the request was canceled, and an update ran": {[]state.Record{updated}, false},
		"another change has replaced the restart":     {[]state.Record{replaced, updated}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var c config.AgentConfiguration
			c.State.Dir = t.TempDir()
			before := recordChanges(t, c.State.Dir, restarted)
			recordChanges(t, c.State.Dir, tt.changes...)
			if err := checkRestartResult(c, status.Node{}, before, ""); (err == nil) != tt.wantSuccess {
				t.Errorf("got error %v, want success: %t", err, tt.wantSuccess)
			}
		})
	}
}

// recordChanges adds changes that have ended to a state directory, and returns the new state.
func recordChanges(t *testing.T, dir string, records ...state.Record) state.State {
	t.Helper()
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	stored := store.State()
	for _, record := range records {
		stored.Attempt++
		stored.AddRecord(record)
	}
	if err := store.Save(stored); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestCheckRestartResult_ReportsAPodThatWasLeftOut(t *testing.T) {
	var c config.AgentConfiguration
	c.State.Dir = t.TempDir()
	recordChanges(t, c.State.Dir, state.Record{Kind: state.KindRestart, Outcome: lifecycle.Restarted})
	store, err := state.Open(c.State.Dir)
	if err != nil {
		t.Fatal(err)
	}
	failures := state.StartFailures{{Pod: "kube-system/etcd"}}
	if err := errors.Join(store.SaveStartFailures(failures), store.Close()); err != nil {
		t.Fatal(err)
	}
	for pod, wantSuccess := range map[string]bool{"": false, "etcd": false, "kube-system/etcd": false, "web": true} {
		if err := checkRestartResult(c, status.Node{}, state.State{}, pod); (err == nil) != wantSuccess {
			t.Errorf("with --pod %q, got error %v, want success: %t", pod, err, wantSuccess)
		}
	}
}
