package etcd

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// readWithCursor answers a cursor as etcd does. It returns the keys, and how many requests and counted keys they have cost.
func readWithCursor(sorted []string, after string, limit int) (read []string, requests, counted int) {
	cursor := newRangeCursor("/r/", after)
	cursor.request.Limit = int64(limit)
	for hasMore := true; hasMore; requests++ {
		first, _ := slices.BinarySearch(sorted, string(cursor.request.Key))
		end, _ := slices.BinarySearch(sorted, string(cursor.request.RangeEnd))
		page := &etcdserverpb.RangeResponse{Count: int64(end - first), More: end-first > limit}
		for _, key := range sorted[first:min(end, first+limit)] {
			page.Kvs = append(page.Kvs, &mvccpb.KeyValue{Key: []byte(key)})
			read = append(read, key)
		}
		counted += end - first
		hasMore = cursor.advance(page)
	}
	return read, requests, counted
}

func generateKeys(count int, name func(i int) string) []string {
	keys := make([]string, count)
	for i := range keys {
		keys[i] = "/r/" + name(i)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func TestRangeCursor_ReadsEveryKeyOnce(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		keys := generateKeys(1+random.IntN(500), func(int) string {
			name := make([]byte, random.IntN(9))
			for i := range name {
				name[i] = "\x00a\xff"[random.IntN(3)]
			}
			return string(name)
		})
		skipped := random.IntN(2) * random.IntN(len(keys))
		after := slices.Concat([]string{""}, keys)[skipped]
		if read, _, _ := readWithCursor(slices.Concat([]string{"/r"}, keys, []string{"/r0"}), after, 1+random.IntN(3)); !slices.Equal(read, keys[skipped:]) {
			t.Fatalf("seed %d: read %q, want %q", seed, read, keys[skipped:])
		}
	}
}

func TestRangeCursor_KeepsEtcdFromCounting(t *testing.T) {
	const count = 200_000 // With a single range, etcd would count each key 390 times.
	for shape, name := range map[string]func(int) string{
		"numbered objects": func(i int) string { return fmt.Sprintf("configmaps/default/object-%09d", i) },
		"generated names": func(i int) string {
			return "pods/default/job-" + strconv.FormatInt(int64(crc32.ChecksumIEEE(fmt.Append(nil, i))), 36)
		},
		"many namespaces": func(i int) string {
			return fmt.Sprintf("secrets/team-%d/sh.helm.release.v1.a-long-name-of-a-release.v%d", i%600, i)
		},
	} {
		read, requests, counted := readWithCursor(generateKeys(count, name), "", maxPageSize)
		if counted > 50*len(read) || requests > 2*count/maxPageSize {
			t.Errorf("%s: %d keys cost %d requests, and %d counted keys", shape, len(read), requests, counted)
		}
	}
}
