package apiclient

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// busyServer responds with an error to its first requests, and records the second at which each request arrives.
type busyServer struct {
	code, failures int
	retryAfter     string
	started        time.Time
	seconds        []int
	lastBody       string
}

func (s *busyServer) RoundTrip(request *http.Request) (*http.Response, error) {
	s.seconds = append(s.seconds, int(time.Since(s.started).Seconds()))
	body, err := io.ReadAll(request.Body)
	s.lastBody = string(body)
	response := httptest.NewRecorder()
	if len(s.seconds) <= s.failures {
		response.Header().Set("Retry-After", s.retryAfter)
		response.WriteHeader(s.code)
	}
	return response.Result(), err
}

func TestClient_WaitsForRetryAfter(t *testing.T) {
	const busy = http.StatusTooManyRequests
	for name, test := range map[string]struct {
		server  busyServer
		isAgent bool
		want    []int
	}{
		"a server that recovers":                      {server: busyServer{code: busy, failures: 2, retryAfter: "3"}, want: []int{0, 3, 6}},
		"a server that stays busy":                    {server: busyServer{code: busy, failures: 99, retryAfter: "2"}, want: []int{0, 2, 4, 6, 8}},
		"no requested delay":                          {server: busyServer{code: busy, failures: 1}, want: []int{0, 1}},
		"an API server's longest":                     {server: busyServer{code: busy, failures: 99, retryAfter: "32"}, want: []int{0, 32}},
		"a delay of an hour":                          {server: busyServer{code: busy, failures: 99, retryAfter: "3600"}, want: []int{0}},
		"a delay past the deadline":                   {server: busyServer{code: busy, failures: 99, retryAfter: "36"}, want: []int{0}},
		"a timeout, which may have applied the write": {server: busyServer{code: http.StatusGatewayTimeout, failures: 1, retryAfter: "1"}, want: []int{0}},
		"a server that is shutting down":              {server: busyServer{code: http.StatusServiceUnavailable, failures: 2, retryAfter: "1"}, want: []int{0, 1, 2}},
		"a proxy without a backend":                   {server: busyServer{code: http.StatusServiceUnavailable, failures: 1}, want: []int{0}},
		"an agent":                                    {server: busyServer{code: busy, failures: 1, retryAfter: "1"}, isAgent: true, want: []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &test.server
				server.started = time.Now()
				client, err := New(Access{Transport: server, WaitsWhenBusy: !test.isAgent}, DefaultTimeout)
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
				defer cancel()
				err = client.DoRequest(ctx, http.MethodPut, "/lease", "content", nil)
				if !slices.Equal(server.seconds, test.want) || server.lastBody != `"content"` {
					t.Errorf("requests at the seconds %v, want %v; the last had the body %s", server.seconds, test.want, server.lastBody)
				}
				if hasFailed := len(test.want) <= server.failures; HasStatusCode(err, server.code) != hasFailed {
					t.Errorf("got the error %v, want a failure: %t", err, hasFailed)
				}
			})
		})
	}
}
