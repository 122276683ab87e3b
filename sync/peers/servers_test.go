package peers_test

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/peers"
)

func TestListAPIServers_UsesStoredObservations(t *testing.T) {
	runCluster(t, "a ready peer keeps its port, and an unready one gets the given port", 3, func(t *testing.T, c *cluster) {
		if urls := peers.ListAPIServers(c.config.File, "8443"); len(urls) > 0 {
			t.Errorf("URLs before the first observation = %q, want none", urls)
		}
		c.servers[third] = refuses
		c.tracker.Observe(t.Context(), c.inPlace.ListPods())
		got := peers.ListAPIServers(c.config.File, "8443")
		slices.Sort(got)
		if want := []string{"https://" + second, "https://192.0.2.3:8443"}; !slices.Equal(got, want) {
			t.Errorf("URLs = %q, want %q", got, want)
		}
	})
}
