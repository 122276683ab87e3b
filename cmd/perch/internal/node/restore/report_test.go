package restore

import (
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestRunner_AsksOnlyANewMachineToAddItsKey(t *testing.T) {
	for _, hasRunCommit := range []bool{false, true} {
		r, console := newMachine(t, t.TempDir())
		r.machine.Config.State.Dir = t.TempDir()
		r.journal = &state.Restore{}
		if hasRunCommit {
			store, err := state.Open(r.machine.Config.State.Dir)
			check(t, err)
			revision := state.Revision{}
			revision.Digest = revision.Manifests.Digest()
			stored := store.State()
			stored.Confirmed = &revision.Origin
			check(t, errors.Join(store.Stage(revision), store.Save(stored), store.Close()))
		}
		r.printNextSteps(nil)
		if strings.Contains(console.String(), ".sops.yaml") == hasRunCommit {
			t.Errorf("with a confirmed commit = %t, the steps are:\n%s", hasRunCommit, console)
		}
	}
}
