package etcd

import (
	"context"
	"net/url"
	"sync"

	corev1 "k8s.io/api/core/v1"
)

// ProbeResult describes the etcd at the address of a member, which may by now belong to another cluster.
type ProbeResult struct {
	Name string
	// IsRunning is true if the address accepts connections. A member that has started without a quorum does no more than that.
	IsRunning bool
	// ClusterID is zero unless the member has responded. The remaining fields are known only then.
	ClusterID uint64
	Revision  int64
	HasLeader bool
	// FrozenRevision is the argument of Client.Freeze, or zero if the cluster is not frozen.
	FrozenRevision int64
}

// Probe queries the members concurrently, with the certificates of a Pod. That Pod need not run.
func (e *Client) Probe(ctx context.Context, pod *corev1.Pod, members []Member) ([]ProbeResult, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	probes := make([]ProbeResult, len(members))
	var mutex sync.Mutex
	var requests sync.WaitGroup
	for i, m := range members {
		probes[i].Name = m.Name
		endpoints := listRemoteEndpoints(m)
		if m.Name == local.name {
			endpoints = []string{local.endpoint}
		}
		for _, endpoint := range endpoints {
			requests.Go(func() {
				result := local.dialer.probe(ctx, endpoint)
				result.Name = m.Name
				mutex.Lock()
				defer mutex.Unlock()
				if result.IsRunning && probes[i].ClusterID == 0 {
					probes[i] = result
				}
			})
		}
	}
	requests.Wait()
	return probes, nil
}

// listRemoteEndpoints omits the loopback addresses of a member, at which the local member would respond.
func listRemoteEndpoints(m Member) (endpoints []string) {
	for _, endpoint := range m.ClientURLs {
		if u, err := url.Parse(endpoint); err == nil && (len(m.ClientURLs) == 1 || !isLoopbackHost(u.Hostname())) {
			endpoints = append(endpoints, endpoint)
		}
	}
	return endpoints
}

func (k dialer) probe(ctx context.Context, endpoint string) (result ProbeResult) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return result
	}
	conn, err := k.dial(ctx, "tcp", u.Host)
	if err != nil {
		return result
	}
	_ = conn.Close()                        // Nothing was written.
	status, _ := k.getStatus(ctx, endpoint) // Without a response, the status is nil.
	return ProbeResult{
		IsRunning:      true,
		ClusterID:      status.GetHeader().GetClusterId(),
		Revision:       status.GetHeader().GetRevision(),
		HasLeader:      status.GetLeader() != 0,
		FrozenRevision: findFrozenRevision(status),
	}
}
