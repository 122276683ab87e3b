package clusterchecks_test

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// answeringEndpoint is a control-plane endpoint that is always up.
type answeringEndpoint struct {
	clusterchecks.NoProber
	endpoint health.Endpoint
}

func (e answeringEndpoint) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	return e.endpoint, nil
}

type idleWaiter struct{}

func (idleWaiter) RunBlocking(_ context.Context, step func()) { step() }
func (idleWaiter) ReportProgress(string)                      {}

func newPod(t *testing.T, program, argument string) *render.Manifest {
	t.Helper()
	const format = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: %[1]s, image: %[1]s, command: [%[1]s, %q]}]}\n"
	manifest, err := render.Parse(program+".yaml", fmt.Appendf(nil, format, program, argument))
	if err != nil {
		t.Fatal(err)
	}
	return &manifest
}

func TestChecker_RequiresTheEndpointOnlyWherePodsMayProvideIt(t *testing.T) {
	newEndpoint := func(host, address string, isNodeAddress bool) health.Endpoint {
		endpoint := kubeapi.Endpoint{URL: "https://" + host + ":6443", Addresses: []netip.Addr{netip.MustParseAddr(address)}}
		return health.Endpoint{Endpoint: endpoint, IsNodeAddress: isNodeAddress}
	}
	remote := newEndpoint("api.example.com", "192.0.2.10", false)
	localhost := newEndpoint("localhost", "127.0.0.1", true)
	for name, test := range map[string]struct {
		endpoint health.Endpoint
		// otherProgram runs in a Pod that names the endpoint, and does not change.
		otherProgram        string
		before, after, file string
		want                bool
	}{
		"a worker changes an unrelated Pod":                  {endpoint: remote},
		"the node has an API server":                         {endpoint: remote, otherProgram: "kube-apiserver", want: true},
		"the node has etcd":                                  {endpoint: remote, otherProgram: "etcd", want: true},
		"the old Pod names the host":                         {endpoint: remote, before: "--host=API.example.com", want: true},
		"the new Pod names the address":                      {endpoint: remote, after: "--address=192.0.2.10/24", want: true},
		"a mounted file names the address":                   {endpoint: remote, file: "bind 192.0.2.10:6443\r\n", want: true},
		"the Pod names a longer address":                     {endpoint: remote, after: "--address=192.0.2.100"},
		"the Pod names the port of a remote endpoint":        {endpoint: remote, after: "--port=6443"},
		"a proxy on localhost names its port":                {endpoint: localhost, file: "bind *:6443", want: true},
		"a proxy on another loopback address names its port": {endpoint: newEndpoint("api", "127.0.0.2", false), file: "listen 6443;", want: true},
		"a proxy on the node's address loses its port":       {endpoint: newEndpoint("w-1", "192.0.2.21", true), before: "--port=6443", want: true},
		"the Pod names a longer port":                        {endpoint: localhost, after: "--port=16443"},
	} {
		t.Run(name, func(t *testing.T) {
			store, err := state.OpenReadOnly(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			change := manifestdir.Change{Old: newPod(t, "app", test.before), New: newPod(t, "app", test.after)}
			change.New.Volumes = []configmap.Directory{{Files: []configmap.File{{Path: "config", Data: []byte(test.file)}}}}
			other := newPod(t, cmp.Or(test.otherProgram, "client"), test.endpoint.URL)
			checker := clusterchecks.New(answeringEndpoint{endpoint: test.endpoint}, store, idleWaiter{}, logrus.New())

			plan := clusterchecks.Plan{Installed: render.Manifests{*change.Old, *other}, Changes: []manifestdir.Change{change}}
			if required, err := checker.FindRequiredEndpoint(t.Context(), plan); err != nil || (required != nil) != test.want {
				t.Errorf("FindRequiredEndpoint() = %v, %v; want an endpoint: %t", required, err, test.want)
			}
		})
	}
}
