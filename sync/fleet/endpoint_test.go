package fleet

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
)

func TestInspectHealth_TriesTheEndpointThatANodeBypasses(t *testing.T) {
	const always = 1000
	for name, test := range map[string]struct {
		failedRequests int32
		isOperator     bool
		wantFailure    bool
	}{
		"the endpoint answers":               {},
		"a share of the requests fails":      {failedRequests: 4},
		"the endpoint is down":               {failedRequests: always, wantFailure: true},
		"an operator has named another file": {failedRequests: always, isOperator: true},
	} {
		t.Run(name, func(t *testing.T) {
			local := newServer(t)
			local.answers(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
			var requests atomic.Int32
			endpoint := newServer(t)
			endpoint.answers(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/readyz" || requests.Add(1) <= test.failedRequests {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			})
			c := newKubeletConfig(t, local, "token: kubelet-token")
			writeSibling(t, c, "admin.conf", endpoint)
			if test.isOperator {
				c.Kubelet = nil
				c.IsOperator = true
			}

			f, err := InspectHealth(t.Context(), c)
			if err != nil || (f.EndpointFailure != nil) != test.wantFailure {
				t.Fatalf("InspectHealth() has the failure %+v, and the error %v", f.EndpointFailure, err)
			}
			if want := (EndpointFailure{URL: endpoint.URL, Node: "cp-1"}); test.wantFailure && *f.EndpointFailure != want {
				t.Errorf("the failure is %+v, want %+v", *f.EndpointFailure, want)
			}
		})
	}
}
