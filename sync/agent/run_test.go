package agent

import (
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/history"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout"
)

// An operator may edit a manifest, push the same, and ask for a sync. A heal before that sync would restart the Pod twice.
func TestARequestComesBeforeAHeal(t *testing.T) {
	store, err := history.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // the test is over
	source, err := gitsrc.New(gitsrc.Config{URL: t.TempDir(), Ref: "main", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	a := &Agent{Source: source, History: store, Log: log,
		Rollout: &rollout.Rollout{Dir: manifestdir.New(t.TempDir()), History: store, Log: log, Node: rollout.Unchecked{}}}
	for range 50 { // select chooses at random
		asked, changed := make(chan struct{}, 1), make(chan struct{}, 1)
		asked <- struct{}{}
		changed <- struct{}{}
		a.wait(t.Context(), time.Now().Add(time.Hour), asked, changed)
		if len(asked) != 0 || len(changed) != 1 {
			t.Fatalf("%d requests and %d changes of the folder are left", len(asked), len(changed))
		}
	}
}
