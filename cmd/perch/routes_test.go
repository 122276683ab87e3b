package main

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
)

// The agent answers each route that the help of a release has named.
func TestEveryReleasedRouteIsAnswered(t *testing.T) {
	well, nothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), func() {}
	dir := t.TempDir()
	path := filepath.Join(dir, "s")
	server, err := api.Listen(api.Options{Path: path, RequestSync: nothing, Syncs: &api.SyncBroadcaster{}, Metrics: well, Ready: well, Log: logrus.New(), Node: control.Node{Dir: dir},
		RecheckHolds: nothing, SkipSlot: nothing, RetryImages: nothing, RepairDrift: nothing,
		Status: func(context.Context) (any, error) { return nil, nil }, History: func() (any, error) { return nil, nil }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- server.Serve(ctx) }()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}}
	routes := readPins(t, "interfaces/routes.txt")
	if len(routes) < 10 {
		t.Errorf("only %d are recorded", len(routes))
	}
	for _, route := range routes {
		method, at, _ := strings.Cut(route, " ")
		request, err := http.NewRequestWithContext(ctx, method, "http://perch"+strings.TrimSpace(at), strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		answer, err := client.Do(request)
		if err != nil {
			t.Errorf("%s: %v", route, err)
			continue
		}
		answer.Body.Close() //nolint:errcheck // a stream has no end
		if answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusMethodNotAllowed {
			t.Errorf("%s: %s", route, answer.Status)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
