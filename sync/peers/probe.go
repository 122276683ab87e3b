package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
)

// probeTimeout limits each request. The API server allows two seconds for its own etcd check
// (--etcd-readycheck-timeout).
const probeTimeout = 3 * time.Second

// readiness is the result of a request to /readyz. The values are ordered from worst to best.
type readiness int

const (
	notListening readiness = iota
	unready
	unauthorized // The server responds but does not expose its readiness to anonymous clients.
	ready
)

type probeResult struct {
	readiness readiness
	url       string
	problem   string // problem is empty if the server is ready.
}

// peerResult is the best result among the URLs of one peer.
type peerResult struct {
	member etcd.Member
	probeResult
}

// probeSettings holds what a round of probes has derived from the node's manifests.
type probeSettings struct {
	localMember *corev1.Pod
	ports       []string
}

// newProbeClient returns a client that does not verify certificates, like the kubelet's probes (pkg/probe/http). It
// sends no credentials and uses no proxy.
func newProbeClient(transport http.RoundTripper) *http.Client {
	if transport == nil {
		transport = &http.Transport{
			DisableKeepAlives: true,                                  // An old connection could outlive the listener.
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // The probe sends no credentials.
		}
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// probePeers probes the API servers of all peers in parallel. Members that advertise only loopback addresses run on
// this machine and are not peers.
func (t *Tracker) probePeers(ctx context.Context, settings probeSettings) []peerResult {
	others := slices.DeleteFunc(t.record.apiServerNodes().RemoteMembers(), func(member etcd.Member) bool { return len(remoteHosts(member)) == 0 })
	results := make([]peerResult, len(others))
	var probes sync.WaitGroup
	for i, member := range others {
		urls := candidateURLs(member, settings.ports, t.record.findPeer(member.ID).LastReadyURL)
		probes.Go(func() {
			result := t.probeAll(ctx, urls)
			// Without /readyz, the state of the peer's etcd member is the only sign of an API server that listens but
			// cannot serve.
			needsMember := result.readiness == unauthorized && settings.localMember != nil
			if needsMember && !t.config.Etcd.HasLeader(ctx, settings.localMember, member) {
				result.problem = "its etcd member is down"
			}
			results[i] = peerResult{member, result}
		})
	}
	probes.Wait()
	return results
}

// probeAll returns the best result among several URLs of one server.
func (t *Tracker) probeAll(ctx context.Context, urls []string) probeResult {
	results := make([]probeResult, len(urls))
	wait.First(ctx, len(urls), 0, func(ctx context.Context, i int) error {
		if results[i] = t.probe(ctx, urls[i]); results[i].readiness < unauthorized {
			return errors.New(results[i].problem)
		}
		return nil
	})
	return slices.MaxFunc(results, func(a, b probeResult) int { return int(a.readiness - b.readiness) })
}

func (t *Tracker) probe(ctx context.Context, url string) probeResult {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return probeResult{unready, url, err.Error()}
	}
	response, err := t.client.Do(request)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return probeResult{notListening, url, url + " refused the connection"}
	}
	if err != nil {
		return probeResult{unready, url, url + " did not respond"}
	}
	defer response.Body.Close() //nolint:errcheck // Only the status code is used.
	switch response.StatusCode {
	case http.StatusOK:
		return probeResult{ready, url, ""}
	case http.StatusUnauthorized, http.StatusForbidden:
		return probeResult{unauthorized, url, ""}
	default:
		return probeResult{unready, url, fmt.Sprintf("%s/readyz returned status %d", url, response.StatusCode)}
	}
}

// candidateURLs returns the URLs at which the API server on a member's node may be listening.
func candidateURLs(member etcd.Member, ports []string, lastReadyURL string) []string {
	var urls []string
	hosts := remoteHosts(member)
	if last, err := url.Parse(lastReadyURL); err == nil && slices.Contains(hosts, last.Hostname()) {
		urls = append(urls, lastReadyURL)
	}
	for _, host := range hosts {
		for _, port := range ports {
			urls = lists.AppendUnique(urls, "https://"+net.JoinHostPort(host, port))
		}
	}
	return urls
}

// remoteHosts returns the hosts that a member advertises, excluding those that refer to this machine.
func remoteHosts(member etcd.Member) []string {
	var hosts []string
	for _, advertised := range slices.Concat(member.ClientURLs, member.PeerURLs) {
		u, err := url.Parse(advertised)
		if err != nil {
			continue
		}
		host := u.Hostname()
		ip := net.ParseIP(host)
		isLocal := host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
		if !isLocal {
			hosts = lists.AppendUnique(hosts, host)
		}
	}
	return hosts
}

// uniquePorts returns the distinct ports of HTTPS URLs. Empty URLs are skipped.
func uniquePorts(urls ...string) []string {
	var ports []string
	for _, text := range urls {
		if text == "" {
			continue
		}
		port := "443"
		if u, err := url.Parse(text); err == nil && u.Port() != "" {
			port = u.Port()
		}
		ports = lists.AppendUnique(ports, port)
	}
	return ports
}
