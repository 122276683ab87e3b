package fleetcmd

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// busyCluster responds with 429 from busySince on, and records the second at which each of those requests arrives.
type busyCluster struct {
	cluster    http.Handler
	busySince  time.Time
	retryAfter string
	seconds    []int
	// servesLeases exempts the requests for Leases.
	servesLeases bool
}

func (c *busyCluster) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	elapsed := time.Since(c.busySince)
	if elapsed < 0 || (c.servesLeases && strings.Contains(request.URL.Path, "/leases")) {
		return fakes.Network{Handler: c.cluster}.RoundTrip(request)
	}
	c.seconds = append(c.seconds, int(elapsed.Seconds()))
	response := httptest.NewRecorder()
	response.Header().Set("Retry-After", c.retryAfter)
	response.WriteHeader(http.StatusTooManyRequests)
	return response.Result(), nil
}

func (c *busyCluster) config() fleet.Config {
	return fleet.Config{Access: apiclient.Access{Transport: c, Namespace: apiclient.DefaultNamespace, WaitsWhenBusy: true}}
}

func TestWaiter_WaitsForABusyServer(t *testing.T) {
	for name, test := range map[string]struct {
		retryAfter string
		timeout    time.Duration
		want       []int
	}{
		"the client has used up its retries":        {retryAfter: "5", timeout: 33 * time.Second, want: []int{0, 5, 10, 15, 20, 25, 30}},
		"the delay is too long for the client":      {retryAfter: "60", timeout: 130 * time.Second, want: []int{0, 60, 120}},
		"the timeout ends during the first request": {retryAfter: "5", timeout: 7 * time.Second, want: []int{0, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := &busyCluster{busySince: time.Now(), retryAfter: test.retryAfter}
				w := &waiter{timeout: test.timeout, config: cluster.config(), stderr: io.Discard}
				_, err := w.waitForVerdict(t.Context())
				if !slices.Equal(cluster.seconds, test.want) {
					t.Errorf("requests at the seconds %v, want %v", cluster.seconds, test.want)
				}
				if err == nil || !strings.Contains(err.Error(), "429 Too Many Requests") {
					t.Errorf("got the error %v, want the server's response in it", err)
				}
			})
		})
	}
}

func TestWatchFleet_WaitsForABusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fakes.NewCluster("cp-1")
		nodes.Patch(fakes.NodesPath+"/cp-1", map[string]any{"metadata": map[string]any{"labels": map[string]any{fleet.LabelGroup: "cp"}}})
		cluster := &busyCluster{cluster: nodes, busySince: time.Now().Add(refreshInterval), retryAfter: "60"}
		ctx, cancel := context.WithTimeout(t.Context(), 130*time.Second)
		defer cancel()
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := watchFleet(&cli.Options{Output: "json"}, cmd, cluster.config()); err != nil {
			t.Fatal(err)
		}
		if want := []int{0, 60, 120}; !slices.Equal(cluster.seconds, want) {
			t.Errorf("requests at the seconds %v, want %v", cluster.seconds, want)
		}
	})
}

func TestPause_DoesNotWaitLongForOptionalReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &busyCluster{cluster: fakes.NewCluster("cp-1"), busySince: time.Now(), retryAfter: "2", servesLeases: true}
		if _, err := identifyClusterForPause(t.Context(), cluster.config()); err != nil {
			t.Fatal(err)
		}
		if _, err := Pause(t.Context(), cluster.config(), "", "an incident"); err != nil {
			t.Fatal(err)
		}
		// The list of Nodes and the lookup of the user are each repeated once.
		if want := []int{0, 2, 2, 4}; !slices.Equal(cluster.seconds, want) {
			t.Errorf("rejected requests at the seconds %v, want %v", cluster.seconds, want)
		}
	})
}
