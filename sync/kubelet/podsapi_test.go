package kubelet

import (
	"strings"
	"testing"
)

func TestAPodsAPIThatWasThereIsNotGivenUpForAMoment(t *testing.T) {
	k := &fakeKubelet{}
	n := newTestClient(t, k, Config{})
	if _, _, err := n.DiscoverPods(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.config.PodsAPI += ".gone" // the socket is away while the kubelet restarts
	n.pods.Close()              //nolint:errcheck // as it would be
	gone, err := dial("unix://" + n.config.PodsAPI)
	if err != nil {
		t.Fatal(err)
	}
	n.pods = gone
	if _, older, err := n.DiscoverPods(t.Context()); older || err == nil || !strings.Contains(WrapPodsAPIError(err).Error(), "Pods API is unreachable") {
		t.Errorf("%v: weaker evidence was taken at once", err)
	}
	n.podsAPI.absentSince = n.podsAPI.absentSince.Add(-podsAPIGracePeriod) // a kubelet that was replaced by an older one
	if _, older, err := n.DiscoverPods(t.Context()); !older {
		t.Errorf("no fallback to /pods: %v", err)
	}
}
