package etcd

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// firstPageSize and maxPageSize are numbers of values in one response.
	firstPageSize = 8
	maxPageSize   = 256
	// targetPageBytes is the size at which pages stop growing. It bounds the memory of both etcd and the agent.
	targetPageBytes = 1 << 20
	// maxPageBytes limits a page of several values, and maxValueBytes a page of one. etcd's default --max-request-bytes is
	// 1.5 MiB.
	maxPageBytes  = 4 << 20
	maxValueBytes = 64 << 20
)

// visitValues implements VisitStorage for one member. The timeout applies to each page.
func (k dialer) visitValues(ctx context.Context, endpoint string, timeout time.Duration, dir, after string, visit func(key string, value []byte)) error {
	cursor := newRangeCursor(dir, after)
	request := cursor.request
	err := k.call(ctx, endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		for {
			limit := maxPageBytes
			if request.Limit == 1 {
				limit = maxValueBytes
			}
			pageCtx, cancel := context.WithTimeout(ctx, timeout)
			page, err := etcdserverpb.NewKVClient(conn).Range(pageCtx, request, grpc.MaxCallRecvMsgSize(limit))
			cancel()
			if status.Code(err) == codes.ResourceExhausted && request.Limit > 1 {
				request.Limit = max(1, request.Limit/8)
				continue
			}
			if err != nil {
				return err
			}
			var size int
			for _, entry := range page.Kvs {
				visit(string(entry.Key), entry.Value)
				size += len(entry.Value)
			}
			if !cursor.advance(page) {
				return nil
			}
			if page.More && size < targetPageBytes {
				request.Limit = min(2*request.Limit, maxPageSize)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("read %s from etcd: %w", dir, err)
	}
	return nil
}
