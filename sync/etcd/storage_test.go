package etcd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// searchStep and searchPause are the timing of the search for a key during a rollback.
	searchStep  = 2 * time.Second
	searchPause = 5 * time.Second
	forever     = time.Hour
)

var storedKeys = generateKeys(1000, func(i int) string { return fmt.Sprintf("secrets/%04d", i) })

// kvMember serves storedKeys over gRPC.
type kvMember struct {
	etcdserverpb.UnimplementedKVServer
	// connectDelay precedes each connection, and pageDelay each page after the first promptPages.
	connectDelay, pageDelay time.Duration
	promptPages             int32
	// hangsOnce makes only the first connection hang, like a load balancer with one bad backend.
	hangsOnce bool

	listener           *bufconn.Listener
	dials, open, pages atomic.Int32
}

func (m *kvMember) Range(ctx context.Context, r *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	if m.pages.Add(1) > m.promptPages && !wait.Sleep(ctx, m.pageDelay) {
		return nil, ctx.Err()
	}
	first, _ := slices.BinarySearch(storedKeys, string(r.Key))
	end, _ := slices.BinarySearch(storedKeys, string(r.RangeEnd))
	page := &etcdserverpb.RangeResponse{Count: int64(end - first), More: int64(end-first) > r.Limit}
	for _, key := range storedKeys[first:min(end, first+int(r.Limit))] {
		page.Kvs = append(page.Kvs, &mvccpb.KeyValue{Key: []byte(key)})
	}
	return page, nil
}

func (m *kvMember) dial(ctx context.Context) (net.Conn, error) {
	delay := m.connectDelay
	if m.dials.Add(1) == 1 && m.hangsOnce {
		delay = forever
	}
	if !wait.Sleep(ctx, delay) {
		return nil, ctx.Err()
	}
	conn, err := m.listener.DialContext(ctx)
	if err != nil {
		return nil, err
	}
	m.open.Add(1)
	return countedConn{Conn: conn, onClose: sync.OnceFunc(func() { m.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	onClose func()
}

func (c countedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// serveStorage starts the members in a synctest bubble. The first one is also the member on this node.
func serveStorage(t *testing.T, members []*kvMember) (*Client, Storage) {
	t.Helper()
	byAddress := map[string]*kvMember{"localhost:2379": members[0]}
	var endpoints []string
	for i, m := range members {
		address := fmt.Sprintf("192.0.2.%d:2379", i+1)
		byAddress[address] = m
		endpoints = append(endpoints, "http://"+address)
		m.listener = bufconn.Listen(1 << 20)
		server := grpc.NewServer()
		etcdserverpb.RegisterKVServer(server, m)
		go server.Serve(m.listener) //nolint:errcheck // It returns when the server stops.
		t.Cleanup(server.Stop)
	}
	t.Cleanup(func() {
		time.Sleep(idleTimeout)
		synctest.Wait()
		for i, m := range members {
			if m.open.Load() != 0 {
				t.Errorf("member %d still has %d connections", i+1, m.open.Load())
			}
		}
	})
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return byAddress[address].dial(ctx) }
	return New(Config{Dial: dial}), newExternalStorage("--etcd-servers=" + strings.Join(endpoints, ","))
}

// searchInSteps reads all keys, and returns the number of steps.
func searchInSteps(t *testing.T, client *Client, storage Storage) int {
	t.Helper()
	read := []string{""}
	for step := 1; ; step++ {
		ctx, cancel := context.WithTimeout(t.Context(), searchStep)
		err := client.VisitStorage(ctx, storage, "/r/", read[len(read)-1], func(key string, _ []byte) { read = append(read, key) })
		cancel()
		switch {
		case err == nil && slices.Equal(read[1:], storedKeys):
			return step
		case err == nil || step == 10:
			t.Fatalf("read %d keys in %d steps, want each of %d once: %v", len(read)-1, step, len(storedKeys), err)
		}
		time.Sleep(searchPause)
	}
}

func TestClient_VisitsStoragePastSlowMembers(t *testing.T) {
	const slow = 3 * time.Second
	for name, test := range map[string]struct {
		members   []*kvMember
		isLocal   bool
		wantSteps int
	}{
		"the first accepts no connection": {members: []*kvMember{{connectDelay: forever}, {}, {}}, wantSteps: 1},
		"the first answers no request":    {members: []*kvMember{{pageDelay: forever}, {}, {}}, wantSteps: 1},
		"the first is slow":               {members: []*kvMember{{pageDelay: time.Second}, {}, {}}, wantSteps: 1},
		"the first hangs halfway":         {members: []*kvMember{{pageDelay: forever, promptPages: 3}, {}, {}}, wantSteps: 1},
		"the last hangs":                  {members: []*kvMember{{}, {}, {pageDelay: forever}}, wantSteps: 1},
		"the local one and another hang":  {members: []*kvMember{{pageDelay: forever}, {pageDelay: forever}, {}}, isLocal: true, wantSteps: 1},
		"connecting outlasts a step":      {members: []*kvMember{{connectDelay: slow}, {connectDelay: slow}}, wantSteps: 2},
		"a silent connection is replaced": {members: []*kvMember{{hangsOnce: true}}, wantSteps: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, storage := serveStorage(t, test.members)
				if test.isLocal {
					storage.Member = newLocalPod()
				}
				if got := searchInSteps(t, client, storage); got != test.wantSteps {
					t.Errorf("the search took %d steps, want %d", got, test.wantSteps)
				}
			})
		})
	}
}

func TestClient_VisitsStorageThroughOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung, prompt, spare := &kvMember{pageDelay: forever}, &kvMember{}, &kvMember{}
		client, storage := serveStorage(t, []*kvMember{hung, prompt, spare})
		for range 3 {
			searchInSteps(t, client, storage)
			time.Sleep(idleTimeout / 2)
		}
		if hung.pages.Load() != 1 || prompt.dials.Load() != 1 || spare.dials.Load() != 0 {
			t.Errorf("the hung member got %d requests, and the others %d and %d connections; want 1, 1 and 0",
				hung.pages.Load(), prompt.dials.Load(), spare.dials.Load())
		}
	})
}

func TestClient_NamesEveryEndpointThatFailsAVisit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, storage := serveStorage(t, []*kvMember{{pageDelay: forever}, {pageDelay: forever}})
		storage.Endpoints = append(storage.Endpoints, "unix://etcd:2379")
		err := client.VisitStorage(t.Context(), storage, "/r/", "", func(string, []byte) {})
		for _, endpoint := range storage.Endpoints {
			if err == nil || !strings.Contains(err.Error(), endpoint) {
				t.Errorf("VisitStorage() = %v, want an error that names %s", err, endpoint)
			}
		}
	})
}
