package etcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

const (
	// socketEndpoint stands for a Unix socket in requests and in their errors.
	socketEndpoint = "http://temporary-etcd"
	// socketTimeout limits a request to a temporary etcd, which has a low priority and a cold cache.
	socketTimeout = 30 * time.Second
)

// Socket is the path of the Unix socket of a temporary etcd.
type Socket string

// ErrAuthEnabled means that an etcd serves, but only its own users.
var ErrAuthEnabled = errors.New("etcd has authentication enabled")

// Ping returns nil if the etcd serves linearizable reads. The error wraps ErrAuthEnabled if it denies them.
func (s Socket) Ping(ctx context.Context) error {
	return s.call(ctx, func(ctx context.Context, kv etcdserverpb.KVClient) error {
		_, err := kv.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("/")})
		if errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
			return ErrAuthEnabled
		}
		return err
	})
}

// VisitValues is like Client.VisitStorage, from the first key.
func (s Socket) VisitValues(ctx context.Context, dir string, visit func(key string, value []byte)) error {
	c, err := dialer{dial: s.dial}.open(socketEndpoint)
	if err != nil {
		return err
	}
	defer c.close()
	readPage := func(request *etcdserverpb.RangeRequest) (page *etcdserverpb.RangeResponse, err error) {
		ctx, cancel := context.WithTimeout(ctx, socketTimeout)
		defer cancel()
		err = c.call(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
			page, err = requestPage(ctx, conn, request)
			return err
		})
		return page, err
	}
	return visitValues(readPage, dir, "", visit)
}

func (s Socket) call(ctx context.Context, request func(context.Context, etcdserverpb.KVClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	return dialer{dial: s.dial}.call(ctx, socketEndpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return request(ctx, etcdserverpb.NewKVClient(conn))
	})
}

// dial reaches the socket through a descriptor of its directory, because an address is limited to 107 bytes (unix(7)).
func (s Socket) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	dir, err := os.Open(filepath.Dir(string(s)))
	if err != nil {
		return nil, err
	}
	defer dir.Close() //nolint:errcheck // The directory is only read.
	return (&net.Dialer{}).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(string(s))))
}
