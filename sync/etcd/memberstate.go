package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/localnet"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
)

// memberState is the state of the local member.
type memberState int

const (
	stateUnknown memberState = iota
	// stateHasLeader means that the member responds and has a leader.
	stateHasLeader
	// stateNoLeader means that the member responds but has no leader.
	stateNoLeader
	// stateNotServing means that the member serves no clients and its health endpoint reports no leader.
	stateNotServing
	// stateDown means that nothing is listening on the member's addresses.
	stateDown
)

// IsDown reports whether nothing listens on the addresses of a member for Config.Timeout.
func (e *Client) IsDown(ctx context.Context, member render.Manifest) bool {
	local, err := e.locateMember(member.Pod)
	if err != nil {
		// A member without its certificates cannot be queried, and cannot start either.
		return errors.Is(err, fs.ErrNotExist)
	}
	state, err := e.waitForStableState(ctx, local)
	return err == nil && state == stateDown
}

// waitForStableState returns the state of the local member. Any state other than stateHasLeader must last for
// Config.Timeout.
func (e *Client) waitForStableState(ctx context.Context, a localMember) (memberState, error) {
	deadline := time.Now().Add(3 * e.config.Timeout)
	previous := stateUnknown
	since := time.Now()
	for {
		probeStart := time.Now()
		current, err := e.probeState(ctx, a)
		switch {
		case err != nil:
			return stateUnknown, err
		case current == stateHasLeader:
			return stateHasLeader, nil
		case current != previous:
			previous = current
			since = probeStart
		case time.Since(since) >= e.config.Timeout:
			return current, nil
		}
		if time.Now().After(deadline) {
			return stateUnknown, fmt.Errorf("query etcd: the state of the member at %s did not stabilize within %s; the member will not be changed until it does", a.endpoint, 3*e.config.Timeout)
		}
		if !wait.Sleep(ctx, pollInterval) {
			return stateUnknown, fmt.Errorf("query etcd at %s: %w", a.endpoint, ctx.Err())
		}
	}
}

// probeState checks the local member once. An ambiguous result is an error, because a member that does not respond may
// be busy but still part of the quorum.
func (e *Client) probeState(ctx context.Context, a localMember) (memberState, error) {
	timeoutCtx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	response, err := a.dialer.getStatus(timeoutCtx, a.endpoint)
	switch {
	case err == nil && response.Leader != 0:
		return stateHasLeader, nil
	case err == nil:
		return stateNoLeader, nil
	case ctx.Err() != nil:
		return stateUnknown, fmt.Errorf("query etcd at %s: %w", a.endpoint, ctx.Err())
	case errors.Is(err, errNotListening), errors.Is(err, errUnreachable) && e.config.Endpoint == "" && isForeignURL(a.endpoint):
		if peer := a.findOpenPeerAddress(ctx); peer != "" {
			return stateUnknown, fmt.Errorf("query etcd: %w, but the peer address %s is in use; check etcd.endpoint", err, peer)
		}
		return stateDown, nil
	case errors.Is(err, errTLS):
		return stateUnknown, fmt.Errorf("query etcd: %w; check etcd.endpoint, and that the certificates are valid and signed by the same CA", err)
	case errors.Is(err, errAccessDenied):
		return stateUnknown, fmt.Errorf("query etcd: %w; set etcd.clientCertificate to an authorized certificate", err)
	case errors.Is(err, errNoResponse) && a.reportsNoLeader(ctx):
		return stateNotServing, nil
	}
	return stateUnknown, fmt.Errorf("query etcd: %w; the member may be starting or overloaded, and the quorum may depend on it; if it is hung, "+
		"stop it (crictl stop) so that it can be changed", err)
}

// findOpenPeerAddress returns one of the member's peer addresses that does not refuse connections, or "". A member
// without one cannot be part of a quorum. It cannot listen on an address that the node has lost, whoever answers there.
func (a localMember) findOpenPeerAddress(ctx context.Context) string {
	for _, address := range a.peerAddresses {
		if isForeignURL("//" + address) {
			continue
		}
		timeoutCtx, cancel := context.WithTimeout(ctx, time.Second)
		conn, err := a.dialer.dial(timeoutCtx, "tcp", address)
		cancel()
		if err == nil {
			_ = conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return address
		}
	}
	return ""
}

// isForeignURL reports whether the host of a URL is an IP address that this node does not have.
func isForeignURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return ip != nil && !localnet.IsLocalIP(ip)
}

// reportsNoLeader reports whether the health endpoint on the metrics listener shows that there is no leader. A member
// that starts without a quorum responds only on that listener.
func (a localMember) reportsNoLeader(ctx context.Context) bool {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DialContext: a.dialer.dial, DisableKeepAlives: true}}
	for _, metricsURL := range a.metricsURLs {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, metricsURL+"/health", nil)
		if err != nil {
			continue
		}
		response, err := client.Do(request)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(io.LimitReader(response.Body, 4<<10))
		_ = response.Body.Close()
		if err == nil && strings.Contains(string(body), "RAFT NO LEADER") {
			return true
		}
	}
	return false
}
