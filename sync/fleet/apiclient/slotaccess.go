package apiclient

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
)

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

	// The name is new each time, because an API server caches the decisions of a webhook for up to five minutes.
	lease := (&Client{Access: c}).LeasesPath() + "/perch-probe-" + strings.ToLower(rand.Text())
	for _, request := range []Request{
		{Method: http.MethodGet, Path: NodePath(c.Node)},
		{Method: http.MethodGet, Path: lease},
		// An object without a name gets 400 after authorization and before admission, whose webhooks are judged separately
		// (k8s.io/apiserver/pkg/endpoints/handlers, UpdateResource).
		{Method: http.MethodPut, Path: lease, Body: struct{}{}, IsDryRun: true},
	} {
		_, err := e.send(ctx, request, nil)
		if err != nil && !HasStatusCode(err, http.StatusNotFound, http.StatusBadRequest) {
			return err
		}
	}
	return nil
}
