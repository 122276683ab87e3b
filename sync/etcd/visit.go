package etcd

import (
	"context"
	"fmt"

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

// pageReader is requestPage for a certain member or cluster.
type pageReader func(*etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error)

// visitValues implements VisitStorage.
func visitValues(readPage pageReader, dir, after string, visit func(key string, value []byte)) error {
	cursor := newRangeCursor(dir, after)
	request := cursor.request
	for {
		page, err := readPage(request)
		if err != nil {
			return fmt.Errorf("read %s from etcd: %w", dir, err)
		}
		if page == nil {
			request.Limit = max(1, request.Limit/8)
			continue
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
}

// requestPage returns neither a page nor an error if the request must be repeated with a lower limit.
func requestPage(
	ctx context.Context, conn grpc.ClientConnInterface, request *etcdserverpb.RangeRequest,
) (*etcdserverpb.RangeResponse, error) {
	limit := maxPageBytes
	if request.Limit == 1 {
		limit = maxValueBytes
	}
	page, err := etcdserverpb.NewKVClient(conn).Range(ctx, request, grpc.MaxCallRecvMsgSize(limit))
	if status.Code(err) == codes.ResourceExhausted && request.Limit > 1 {
		return nil, nil
	}
	return page, err
}
