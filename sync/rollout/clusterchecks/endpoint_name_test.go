package clusterchecks_test

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	endpointURL = "https://api.example.com:6443"
	oldAddress  = "192.0.2.20"
	newAddress  = "192.0.2.21"
)

func newEndpointAt(url, address string) *kubeapi.Endpoint {
	return &kubeapi.Endpoint{URL: url, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
}

// namedEndpoint is a control-plane endpoint that answers at one address.
type namedEndpoint struct {
	clusterchecks.NoProber
	// resolved is the result of a lookup. If it is nil, lookups time out.
	resolved  *kubeapi.Endpoint
	listensAt string
	// downUntil is the end of an outage.
	downUntil      time.Time
	lookups, tries int
}

func (e *namedEndpoint) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	e.lookups++
	if e.resolved == nil {
		time.Sleep(5 * time.Second)
		return health.Endpoint{Endpoint: kubeapi.Endpoint{URL: endpointURL}}, os.ErrDeadlineExceeded
	}
	return health.Endpoint{Endpoint: *e.resolved}, nil
}

func (e *namedEndpoint) CheckEndpoint(_ context.Context, endpoint kubeapi.Endpoint) error {
	e.tries++
	if time.Now().Before(e.downUntil) || !slices.Contains(endpoint.Addresses, netip.MustParseAddr(e.listensAt)) {
		return errors.New("connection refused")
	}
	return nil
}

// runHealthCheck returns the first error of a health check that lasts for a minute.
func runHealthCheck(ctx context.Context, watch *clusterchecks.Watch) error {
	check := watch.NewCheck(nil, func() bool { return false })
	for started := time.Now(); time.Since(started) < time.Minute; time.Sleep(time.Second) {
		if _, err := check(ctx, true, nil); err != nil {
			return err
		}
	}
	return nil
}

func TestWatch_FollowsTheNameOfTheEndpoint(t *testing.T) {
	moved := newEndpointAt(endpointURL, newAddress)
	for name, tt := range map[string]struct {
		endpoint namedEndpoint
		outage   time.Duration
		isLost   bool
	}{
		"it moves":                            {endpoint: namedEndpoint{resolved: moved, listensAt: newAddress}},
		"it moves to a dead address":          {endpoint: namedEndpoint{resolved: moved, listensAt: "192.0.2.22"}, isLost: true},
		"the old address keeps answering":     {endpoint: namedEndpoint{resolved: moved, listensAt: oldAddress}},
		"the old address returns first":       {endpoint: namedEndpoint{resolved: moved, listensAt: oldAddress}, outage: 10 * time.Second},
		"lookups fail during a short outage":  {endpoint: namedEndpoint{listensAt: oldAddress}, outage: 20 * time.Second},
		"lookups fail during a longer outage": {endpoint: namedEndpoint{listensAt: oldAddress}, outage: time.Hour, isLost: true},
		"the kubeconfig names another endpoint": {
			endpoint: namedEndpoint{resolved: newEndpointAt("https://cp-1.example.com:6443", newAddress), listensAt: newAddress},
			isLost:   true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt.endpoint.downUntil = time.Now().Add(tt.outage)
				change := state.Transaction{Endpoint: newEndpointAt(endpointURL, oldAddress)}
				err := runHealthCheck(t.Context(), newChecker(t, &tt.endpoint).NewWatch(change))
				if errors.As(err, new(*health.UnhealthyError)) != tt.isLost {
					t.Errorf("got %v, want a loss: %t", err, tt.isLost)
				}
				if tt.endpoint.tries < 15 {
					t.Errorf("%d lookups have left time for only %d tries", tt.endpoint.lookups, tt.endpoint.tries)
				}
				if got := change.Endpoint.Addresses[0].String(); got != oldAddress {
					t.Errorf("the stored change has the address %s", got)
				}
			})
		})
	}
}

func TestWatch_DoesNotLookUpAnEndpointThatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endpoint := &namedEndpoint{resolved: newEndpointAt(endpointURL, newAddress), listensAt: oldAddress}
		watch := newChecker(t, endpoint).NewWatch(state.Transaction{Endpoint: newEndpointAt(endpointURL, oldAddress)})
		if err := runHealthCheck(t.Context(), watch); err != nil || endpoint.lookups != 0 {
			t.Errorf("got %v after %d lookups, want neither an error nor a lookup", err, endpoint.lookups)
		}
	})
}

func TestWatch_KeepsTheNewAddressIfLookupsFailLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endpoint := &namedEndpoint{resolved: newEndpointAt(endpointURL, newAddress), listensAt: newAddress}
		watch := newChecker(t, endpoint).NewWatch(state.Transaction{Endpoint: newEndpointAt(endpointURL, oldAddress)})
		err := runHealthCheck(t.Context(), watch)
		endpoint.resolved = nil
		endpoint.downUntil = time.Now().Add(10 * time.Second)
		if err := errors.Join(err, runHealthCheck(t.Context(), watch)); err != nil {
			t.Error(err)
		}
	})
}

func TestChecker_BlamesNoRevisionIfItsEndpointReturnsElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endpoint := &namedEndpoint{resolved: newEndpointAt(endpointURL, newAddress), listensAt: newAddress}
		change := &ledger.Change{Transaction: state.Transaction{Rollback: &state.Rollback{Check: state.CheckEndpoint}}}
		change.Endpoint = newEndpointAt(endpointURL, oldAddress)
		if err := newChecker(t, endpoint).BlameIfEndpointReturns(t.Context(), change); err != nil || change.Rollback.Blamed {
			t.Errorf("Blamed = %t with the error %v, want no blame", change.Rollback.Blamed, err)
		}
	})
}
