package etcd

import (
	"math"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxPagesPerRange is the size above which a range is narrowed.
const maxPagesPerRange = 16

// rangeCursor selects the requests that read a directory in order. For each page, etcd counts all keys up to the end of the range
// (server/storage/mvcc/index.go, Revisions), so one range for the whole directory would take quadratic time. The cursor instead ends
// each range with the keys that share a prefix of the last one, and keeps that prefix long enough for the range to be small.
type rangeCursor struct {
	request     *etcdserverpb.RangeRequest
	dir, prefix string
	// hasNarrowed is true if the previous page has made the prefix longer.
	hasNarrowed bool
}

func newRangeCursor(dir, after string) *rangeCursor {
	c := &rangeCursor{dir: dir, prefix: dir, request: &etcdserverpb.RangeRequest{Key: []byte(dir), RangeEnd: findPrefixEnd(dir), Limit: firstPageSize}}
	if after != "" {
		c.request.Key = append([]byte(after), 0)
	}
	return c
}

// advance prepares the request that follows a page, and reports whether there is one.
func (c *rangeCursor) advance(page *etcdserverpb.RangeResponse) bool {
	isLarge := page.More && page.Count > maxPagesPerRange*c.request.Limit
	switch {
	case page.More:
		first, last := string(page.Kvs[0].Key), string(page.Kvs[len(page.Kvs)-1].Key)
		c.request.Key = append([]byte(last), 0)
		if isLarge {
			c.narrow(first, last)
		}
	case c.prefix == c.dir:
		return false
	default:
		c.request.Key = c.request.RangeEnd
		c.prefix = c.prefix[:len(c.prefix)-1]
	}
	c.hasNarrowed = isLarge
	c.request.RangeEnd = findPrefixEnd(c.prefix)
	return true
}

// narrow adds one byte to the prefix. If that has not been enough, it adds all that the keys of a page have in common.
func (c *rangeCursor) narrow(first, last string) {
	length := min(len(c.prefix)+1, len(last))
	for c.hasNarrowed && length < len(last) && strings.HasPrefix(first, last[:length+1]) {
		length++
	}
	c.prefix = last[:length]
}

// findPrefixEnd returns the first key after all that have a prefix, which must contain a slash.
func findPrefixEnd(prefix string) []byte {
	end := []byte(prefix)
	for end[len(end)-1] == math.MaxUint8 {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}
