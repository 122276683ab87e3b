package apiclient

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"time"
)

// slotAccessTimeout limits all requests of a check together, because the caller cannot feed the watchdog between them.
const slotAccessTimeout = 30 * time.Second

// CheckSlotAccess returns an error unless one API server authorizes the kinds of requests with which an agent takes a
// rollout slot. It uses neither a proxy nor another server, and changes nothing. The server must have a certificate for
// the host in the kubeconfig.
func CheckSlotAccess(ctx context.Context, c Access, server string) error {
	config, err := c.loadRESTConfig()
	if err != nil {
		return err
	}
	configured, err := url.Parse(config.Host)
	if err != nil {
		return err
	}
	config.ServerName = cmp.Or(config.ServerName, configured.Hostname())
	config.Host = server
	config.Proxy = nil
	config.UserAgent = "perch/" + c.Version
	e, err := newEndpoint(c, config, DefaultTimeout)
	if err != nil {
		return err
	}
	defer e.close()
	ctx, cancel := context.WithTimeout(ctx, slotAccessTimeout)
	defer cancel()

	// The name is new each time, because an API server caches the decisions of a webhook for up to five minutes. It has
	// only digits, so that the log recognizes a repeated error.
	leases := (&Client{Access: c}).LeasesPath()
	lease := fmt.Sprintf("%s/perch-probe-%020d", leases, rand.Uint64()) //nolint:gosec // The name is no secret.
	// The default media type is for the metadata of a single object.
	asJSON := http.Header{"Accept": {"application/json"}}
	for _, request := range []Request{
		{Method: http.MethodGet, Path: NodePath(c.Node)},
		{Method: http.MethodGet, Path: lease},
		{Method: http.MethodGet, Path: path.Dir(NodePath(c.Node)) + "?limit=1", Header: asJSON},
		{Method: http.MethodGet, Path: leases + "?limit=1", Header: asJSON},
		// These bodies get 400 after authorization and before admission, whose webhooks are judged separately
		// (k8s.io/apiserver/pkg/endpoints/handlers).
		{Method: http.MethodPut, Path: lease, Body: struct{}{}, IsDryRun: true},
		{Method: http.MethodPost, Path: leases, Body: []string{}, IsDryRun: true},
		{Method: http.MethodPatch, Path: NodePath(c.Node), Body: []string{}, IsDryRun: true},
	} {
		_, err := e.send(ctx, request, nil)
		if err != nil && !HasStatusCode(err, http.StatusNotFound, http.StatusBadRequest) {
			return err
		}
	}
	return nil
}
