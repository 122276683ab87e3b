package agent_test

import (
	"context"
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/peers"
)

// twoAPIServers answers the probes of this node's API server, and of one on another node.
type twoAPIServers struct{ isPeerDown bool }

func (s *twoAPIServers) RoundTrip(request *http.Request) (*http.Response, error) {
	if s.isPeerDown && request.URL.Hostname() == "192.0.2.2" {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func TestAgent_RestartsTheLastAPIServerOnlyForAnOverdueCertificate(t *testing.T) {
	runRenewal(t, "the restart waits until the loaded certificate is due for renewal", func(s renewalSite) {
		servers := &twoAPIServers{}
		s.forRollout.Cluster.Peers = peers.New(peers.Config{
			Etcd:      etcd.New(etcd.Config{}),
			APIServer: "https://127.0.0.1:6443",
			NodeName:  "cp-1",
			ListNodes: func(context.Context) (map[string][]string, error) {
				return map[string][]string{"cp-1": {"192.0.2.1"}, "cp-2": {"192.0.2.2"}}, nil
			},
			Transport: servers,
			File:      filepath.Join(s.t.TempDir(), "peers.json"),
		})
		s.rebuild()
		s.sync(lifecycle.Unchanged)
		servers.isPeerDown = true
		s.renew()
		for range 2 {
			s.sync(lifecycle.Unchanged)
			s.wantRestart(false)
			time.Sleep(time.Hour)
		}
		s.sync(lifecycle.Unchanged)
		s.wantRestart(false)

		time.Sleep(29 * 24 * time.Hour) // The certificate is valid for 31 days, and due in the last tenth of them.
		s.sync(lifecycle.Confirmed)
		s.wantRestart(true)
	})
}
