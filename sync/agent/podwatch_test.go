package agent

import (
	"context"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// soakingCluster is a cluster in which the rollout to the node's group has not finished.
type soakingCluster struct{ noFleet }

func (soakingCluster) WasSoaking(context.Context, status.Node, time.Time) bool { return true }

func TestPodWatch_ExtendsBlameOnlyForTheSoakOfTheUpdate(t *testing.T) {
	withSoak := &nodeselect.Place{}
	withSoak.Group.Soak.Duration = 24 * time.Hour
	for name, test := range map[string]struct {
		place     *nodeselect.Place
		confirmed string
		want      bool
	}{
		"the update is soaking":     {withSoak, "update", true},
		"a later commit is soaking": {withSoak, "later", false},
		"the group has no soak":     {&nodeselect.Place{}, "update", false},
		"the group is unknown":      {nil, "update", false},
	} {
		t.Run(name, func(t *testing.T) {
			var current status.Node
			current.Place = test.place
			current.Confirmed = &state.Origin{Commit: test.confirmed}
			watch := podWatch{fleet: &fleetLink{Fleet: soakingCluster{}, status: func() status.Node { return current }}}
			if got := watch.isInSoak(t.Context(), newFailure{}, state.Update{Commit: "update"}); got != test.want {
				t.Errorf("isInSoak() = %t, want %t", got, test.want)
			}
		})
	}
}
