package etcd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// electionTime is shorter than the default of Config.Timeout.
	electionTime   = 2 * time.Second
	maxRequests    = 200
	metricsAddress = "127.0.0.1:2381"
	// noLeaderReason is from server/etcdserver/api/etcdhttp/health.go.
	noLeaderReason = "RAFT NO LEADER"
)

var (
	allFollow   = leaders{1: 2, 2: 2, 3: 2}
	noneFollows = leaders{1: 0, 2: 0, 3: 0}
	thirdIsDown = leaders{1: 2, 2: 2}
	localIsDown = leaders{2: 2, 3: 2}

	localHangs   = map[uint64]error{1: errNoResponse}
	localRejects = map[uint64]error{1: errTLS}
)

// scenario is a splitCluster over time. Like etcd, a member holds a request that it cannot answer until the deadline.
type scenario struct {
	cluster splitCluster
	// later, if not nil, replaces the leaders after electionTime.
	later leaders
	// healthReason is the reason that the local member's health endpoint reports.
	healthReason string
	// isCanceled cancels the context after electionTime.
	isCanceled bool
}

func (s scenario) run(t *testing.T, name string, test func(context.Context, *testing.T, *Client)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if s.isCanceled {
				time.AfterFunc(electionTime, cancel)
			}
			start := time.Now()
			var requests atomic.Int32
			connect := func(address string) (grpc.ClientConnInterface, error) {
				if requests.Add(1) > maxRequests || ctx.Err() != nil {
					panic("the client does not stop sending requests") // Only a panic can end a loop in another goroutine.
				}
				locate := func() (grpc.ClientConnInterface, error) { return s.clusterAfter(time.Since(start)).connect(address) }
				_, err := locate()
				return blockingMember{locate: locate}, err
			}
			test(ctx, t, New(Config{Connect: connect, Dial: s.dial}))
		})
	})
}

func (s scenario) clusterAfter(elapsed time.Duration) *splitCluster {
	c := s.cluster
	if s.later != nil && elapsed >= electionTime {
		c.leaders = s.later
	}
	return c.withDefaults()
}

// dial serves the health endpoint, and refuses all other connections.
func (s scenario) dial(_ context.Context, _, address string) (net.Conn, error) {
	if address != metricsAddress {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		if _, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			_, _ = fmt.Fprintf(server, "HTTP/1.0 503 Service Unavailable\r\n\r\n"+`{"health":"false","reason":%q}`, s.healthReason)
		}
	}()
	return client, nil
}

type blockingMember struct {
	grpc.ClientConnInterface
	// locate returns the member in its current state.
	locate func() (grpc.ClientConnInterface, error)
}

func (m blockingMember) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	if ctx.Err() != nil {
		return errNoResponse
	}
	for {
		conn, err := m.locate()
		if err == nil {
			err = conn.Invoke(ctx, method, request, response)
		}
		if !errors.Is(err, errNoResponse) || !wait.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

func newHostPod(command ...string) *corev1.Pod {
	return &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: command[0], Command: command}}}}
}

func newLocalPod(flags ...string) *corev1.Pod {
	return newHostPod(append([]string{"etcd", "--name=n1", "--listen-metrics-urls=http://" + metricsAddress}, flags...)...)
}
