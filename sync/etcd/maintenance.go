package etcd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
)

// This file holds the requests that only an operator's command sends.

const (
	// maintenanceTimeout limits a compaction or a defragmentation. etcd continues either after its client has given up.
	maintenanceTimeout = 15 * time.Minute
	maxMetricsBytes    = 16 << 20
)

// callMember sends a request to a member, or to the local one if that is nil.
func (e *Client) callMember(ctx context.Context, pod *corev1.Pod, m *MemberStatus, timeout time.Duration, request func(context.Context, grpc.ClientConnInterface) error) error {
	local, err := e.locateMember(pod)
	if err != nil {
		return err
	}
	endpoint := local.endpoint
	if m != nil && !m.IsLocal {
		endpoint = m.endpoint
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return local.dialer.call(ctx, endpoint, request)
}

// RemoveMember removes a member from the cluster.
func (e *Client) RemoveMember(ctx context.Context, pod *corev1.Pod, m MemberStatus) error {
	return e.callMember(ctx, pod, nil, 2*e.config.Timeout, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := etcdserverpb.NewClusterClient(conn).MemberRemove(ctx, &etcdserverpb.MemberRemoveRequest{ID: m.id})
		return err
	})
}

// Compact discards the history before a revision, and returns once the local member has freed its pages.
func (e *Client) Compact(ctx context.Context, pod *corev1.Pod, revision int64) error {
	err := e.callMember(ctx, pod, nil, maintenanceTimeout, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := etcdserverpb.NewKVClient(conn).Compact(ctx, &etcdserverpb.CompactionRequest{Revision: revision, Physical: true})
		if errors.Is(err, rpctypes.ErrGRPCCompacted) {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("compact etcd: %w", err)
	}
	return nil
}

// Defragment rewrites the database of a member without its free pages. The member serves nothing meanwhile.
func (e *Client) Defragment(ctx context.Context, pod *corev1.Pod, m MemberStatus) error {
	err := e.callMember(ctx, pod, &m, maintenanceTimeout, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := etcdserverpb.NewMaintenanceClient(conn).Defragment(ctx, &etcdserverpb.DefragmentRequest{})
		return err
	})
	if err != nil {
		return fmt.Errorf("defragment member %s: %w", m.Name, err)
	}
	return nil
}

// IsStreamingSnapshot reports whether any client is taking a snapshot of a member. A defragmentation would wait for it,
// and block the member meanwhile. The member's metrics count the streams that have started and those that have ended.
func (e *Client) IsStreamingSnapshot(ctx context.Context, pod *corev1.Pod, m MemberStatus) (bool, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return false, err
	}
	endpoint := m.endpoint
	if m.IsLocal {
		endpoint = local.endpoint
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint+"/metrics", nil)
	if err != nil {
		return false, err
	}
	tlsConfig := local.dialer.tlsConfig(request.URL.Hostname())
	tlsConfig.NextProtos = nil
	client := http.Client{Timeout: e.config.Timeout, Transport: &http.Transport{DialContext: local.dialer.dial, TLSClientConfig: tlsConfig, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return false, fmt.Errorf("read the metrics of member %s: %w", m.Name, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if response.StatusCode != http.StatusOK {
		return false, fmt.Errorf("read the metrics of member %s: %s", m.Name, response.Status)
	}
	var open float64
	lines := bufio.NewScanner(io.LimitReader(response.Body, maxMetricsBytes))
	for lines.Scan() {
		name, labels, _ := strings.Cut(lines.Text(), "{")
		labels, value, _ := strings.Cut(labels, "} ")
		if count, err := strconv.ParseFloat(value, 64); err == nil && strings.Contains(labels, `grpc_method="Snapshot"`) {
			open += count * map[string]float64{"grpc_server_started_total": 1, "grpc_server_handled_total": -1}[name]
		}
	}
	return open > 0, lines.Err()
}
