package agent_test

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestAgent_PublishesItsComponents(t *testing.T) {
	s := newSite(t)
	fleet := s.others()
	s.push("registry.k8s.io/etcd:3.6.16-0")
	s.sync(lifecycle.Confirmed)
	fleet.mutex.Lock()
	defer fleet.mutex.Unlock()
	summary := fleet.told[len(fleet.told)-1].ControlPlane
	if summary == nil || !slices.Equal(summary.Components, []string{"etcd"}) {
		t.Errorf("summary = %+v, want the component etcd", summary)
	}
}
