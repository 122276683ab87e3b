package guard

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

func TestObjections_EtcdInUse(t *testing.T) {
	const (
		mainURLs   = "--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://cp-1.example:2379"
		eventsURLs = "--listen-client-urls=https://127.0.0.1:2381"
	)
	for name, tt := range map[string]struct {
		removed, remaining string // the flags of each etcd; an empty remaining means that there is none
		server             string
		isRefused          bool
	}{
		"by the loopback address":       {removed: mainURLs, server: "--etcd-servers=https://127.0.0.1:2379", isRefused: true},
		"by the default port":           {server: "--etcd-servers=http://localhost:2379/", isRefused: true},
		"by IPv6":                       {removed: mainURLs, server: "--etcd-servers=https://[::1]:2379", isRefused: true},
		"by its name, among others":     {removed: mainURLs, server: "--etcd-servers=https://cp-2.example:2379,https://CP-1.example:2379", isRefused: true},
		"by the first of two flags":     {removed: mainURLs, server: "--etcd-servers=https://127.0.0.1:2379 --etcd-servers=https://cp-2.example:2379", isRefused: true},
		"by a Unix socket":              {removed: "--listen-client-urls=unix:///run/etcd.sock", server: "--etcd-servers=unix:///run/etcd.sock", isRefused: true},
		"by endpoints that are unknown": {removed: mainURLs, server: "--etcd-servers=$(ETCD)", isRefused: true},
		"with a configuration file":     {removed: "--config-file=/pki/etcd.yaml", server: "--etcd-servers=https://127.0.0.1:4001", isRefused: true},
		"for events": {removed: eventsURLs, remaining: mainURLs, isRefused: true,
			server: "--etcd-servers=https://127.0.0.1:2379 --etcd-servers-overrides=/events#https://127.0.0.1:2381"},
		"the API server moves to another etcd": {removed: mainURLs, server: "--etcd-servers=https://etcd.example:2379"},
		"an unused etcd is removed":            {removed: eventsURLs, remaining: mainURLs, server: "--etcd-servers=https://127.0.0.1:2379"},
		"etcd is renamed":                      {removed: mainURLs, remaining: mainURLs, server: "--etcd-servers=https://127.0.0.1:2379"},
	} {
		t.Run(name, func(t *testing.T) {
			before := append(apiServerWithFlags(t, tt.server), podWithFlags(t, "etcd", etcd, "3.6.11-0", tt.removed))
			after := apiServerWithFlags(t, tt.server)
			if tt.remaining != "" {
				after = append(after, podWithFlags(t, "other", etcd, "3.6.11-0", tt.remaining))
			}
			var want []string
			if tt.isRefused {
				want = []string{"kube-system/etcd 3.6.11 used by kube-system/api"}
			}
			objects(t, Change{Before: before, After: after}, nodeselect.LastControlPlanePod, want...)
			objects(t, Change{Before: before, After: after, Baseline: &render.Manifests{}}, nodeselect.LastControlPlanePod)
		})
	}
}
