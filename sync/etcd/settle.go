package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
)

// memberState is the state of this node's member.
type memberState int

const (
	unclear memberState = iota
	led                 // it answers, and knows a leader
	unled               // it answers, and knows none
	mute                // it answers nobody, and says of itself that it knows no leader
	down                // nothing listens where it would
)

// settle returns the state of this node's member. Any state but led has to last for Config.Timeout.
func (e *Etcd) settle(ctx context.Context, a access) (memberState, error) {
	end := time.Now().Add(3 * e.config.Timeout)
	was, since := unclear, time.Now()
	for {
		begun := time.Now()
		now, err := e.look(ctx, a)
		switch {
		case err != nil:
			return unclear, err
		case now == led:
			return led, nil
		case now != was:
			was, since = now, begun
		case time.Since(since) >= e.config.Timeout:
			return now, nil
		}
		if time.Now().After(end) {
			return unclear, fmt.Errorf("ask etcd: the member at %s comes and goes; it was looked at for %s and is left as it is until that ends", a.endpoint, 3*e.config.Timeout)
		}
		if !wait.For(ctx, pace) {
			return unclear, fmt.Errorf("ask etcd at %s: %w", a.endpoint, ctx.Err())
		}
	}
}

// look asks once. Anything uncertain is an error: a member that does not answer may only be busy, and still part of the quorum.
func (e *Etcd) look(ctx context.Context, a access) (memberState, error) {
	bounded, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	answer, err := a.keys.statusOf(bounded, a.endpoint)
	switch {
	case err == nil && answer.Leader != 0:
		return led, nil
	case err == nil:
		return unled, nil
	case ctx.Err() != nil:
		return unclear, fmt.Errorf("ask etcd at %s: %w", a.endpoint, ctx.Err())
	case errors.Is(err, errRefused):
		if peer := a.heard(ctx); peer != "" {
			return unclear, fmt.Errorf("ask etcd: %w, but something does at its peers' address %s; see whether etcd.endpoint is right", err, peer)
		}
		return down, nil
	case errors.Is(err, errDistrust):
		return unclear, fmt.Errorf("ask etcd: %w; see whether the certificates are valid and of the same authority, and etcd.endpoint is right", err)
	case errors.Is(err, errClosed):
		return unclear, fmt.Errorf("ask etcd: %w; name a certificate in etcd.clientCertificate that may ask", err)
	case errors.Is(err, errSilent) && a.saysNoLeader(ctx):
		return mute, nil
	}
	return unclear, fmt.Errorf("ask etcd: %w; something listens there, so it may be starting or too busy, and a quorum may rest on it; if it hangs for good, end it (crictl stop), and then it can be changed", err)
}

// heard returns one of the member's peer addresses at which something may listen. A member without one is in no quorum.
func (a access) heard(ctx context.Context) string {
	for _, address := range a.peers {
		bounded, cancel := context.WithTimeout(ctx, time.Second)
		conn, err := a.keys.dial(bounded, "tcp", address)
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

// saysNoLeader asks where metrics are served. A member that starts without a quorum answers there, and nowhere else.
func (a access) saysNoLeader(ctx context.Context) bool {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DialContext: a.keys.dial, DisableKeepAlives: true}}
	for _, at := range a.metrics {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, at+"/health", nil)
		if err != nil {
			continue
		}
		answer, err := client.Do(request)
		if err != nil {
			continue
		}
		said, err := io.ReadAll(io.LimitReader(answer.Body, 4<<10))
		_ = answer.Body.Close()
		if err == nil && strings.Contains(string(said), "RAFT NO LEADER") {
			return true
		}
	}
	return false
}
