package health

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestNode_ReportsAKubeletThatIsStarting(t *testing.T) {
	// The test's own process plays the kubelet.
	process, err := newTestNode(t, nil, &runtime{}, Config{}).client.FindProcess()
	kubeletStart, startErr := process.StartedAt()
	boot, bootErr := kubelet.Process{}.StartedAt()
	if err := errors.Join(err, startErr, bootErr); err != nil {
		t.Fatal(err)
	}
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()
	unready, _ := apiServerThat(t, http.StatusInternalServerError)
	ready, _ := apiServerThat(t, http.StatusOK)
	halfway := boot.Add(kubeletStart.Sub(boot) / 2)
	for name, tt := range map[string]struct {
		config Config
		// recentSince is the earliest start that counts as recent.
		recentSince time.Time
		want        bool
	}{
		"a new kubelet has not reached its API server":  {Config{APIServer: unready}, halfway, true},
		"an old kubelet has not reached its API server": {Config{APIServer: unready}, time.Now().Add(time.Hour), false},
		"no kubelet listens just after the boot":        {Config{Healthz: closed.URL}, boot.Add(-time.Hour), true},
		"no kubelet listens long after the boot":        {Config{Healthz: closed.URL}, halfway, true},
		"the runtime of an old kubelet is down":         {Config{CRI: "unix://" + t.TempDir() + "/s"}, time.Now().Add(time.Hour), true},
		"a new kubelet is ready":                        {Config{APIServer: ready}, halfway, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, nil, &runtime{}, tt.config)
			n.limits.kubeletStartTimeout = time.Since(tt.recentSince)
			err := n.CheckReachable(t.Context(), nil)
			if errors.As(err, new(*StartingError)) != tt.want {
				t.Errorf("CheckReachable() = %v, want a StartingError: %t", err, tt.want)
			}
			if tt.config.APIServer == unready && !errors.Is(err, ErrKubeletInitializing) {
				t.Errorf("CheckReachable() = %v, want ErrKubeletInitializing", err)
			}
		})
	}
	if got := newTestNode(t, nil, &runtime{}, Config{}).limits.kubeletStartTimeout; got != 5*time.Minute {
		t.Errorf("the default timeout is %s", got)
	}
}
