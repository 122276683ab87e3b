package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// hashTimeout lets a member read its whole database.
const hashTimeout = time.Minute

// HashResult is the result of comparing the members' data.
type HashResult string

// These are the values of HashResult.
const (
	HashesAgree       HashResult = "agree"       // Every member has the same hash at the newest revision.
	HashesDiffer      HashResult = "differ"      // Two members differ at the same revision and compact revision.
	HashesUnavailable HashResult = "unavailable" // No difference was seen, but a member could not be compared.
)

// HashComparison describes which members have the same data.
type HashComparison struct {
	Result   HashResult `json:"result"`
	Revision int64      `json:"revision"`
	// Majority lists the IDs of the members that share their hash with more than half of the voters.
	Majority []string `json:"majority,omitempty"`
	// Damaged lists the IDs of the members that differ from that majority.
	Damaged []string `json:"damaged,omitempty"`
	// Errors explains why members could not be compared.
	Errors []string `json:"errors,omitempty"`
}

// CompareHashes sets Hashes if etcd has raised the alarm CORRUPT. That alarm may name a healthy member, because the periodic
// check blames the first follower that differs from the leader (server/etcdserver/corrupt.go, PeriodicCheck). Each member reads
// its whole database, so only an operator's commands call this.
func (s *ClusterStatus) CompareHashes(ctx context.Context) {
	if !slices.ContainsFunc(s.MemberAlarms, Alarm.IsCorruption) {
		return
	}
	// The alarm stops all writes, but a member that lags or has lost writes can be compared only at an older revision.
	var revisions []int64
	for _, m := range s.Members {
		if m.Error == "" {
			revisions = append(revisions, m.Revision)
		}
	}
	slices.Sort(revisions)
	for _, revision := range slices.Backward(slices.Compact(revisions)) {
		comparison := s.compareHashesAt(ctx, revision)
		if comparison.Result == HashesDiffer {
			s.Hashes = comparison
			return
		}
		if s.Hashes.Result == "" { // An agreement at an older revision says nothing about the later writes.
			s.Hashes = comparison
		}
	}
}

func (s ClusterStatus) compareHashesAt(ctx context.Context, revision int64) HashComparison {
	hashes := make([]*etcdserverpb.HashKVResponse, len(s.Members))
	errs := make([]error, len(s.Members))
	var voters int
	var requests sync.WaitGroup
	for i, m := range s.Members {
		if !m.IsLearner {
			voters++
		}
		requests.Go(func() { hashes[i], errs[i] = s.requestHash(ctx, m, revision) })
	}
	requests.Wait()
	result := HashComparison{Result: HashesUnavailable, Revision: revision}
	for i, m := range s.Members {
		if errs[i] != nil {
			result.Errors = append(result.Errors, m.Name+": "+errs[i].Error())
			continue
		}
		var equal, different []string
		for j, other := range s.Members {
			switch {
			case errs[j] != nil, hashes[j].CompactRevision != hashes[i].CompactRevision:
			case hashes[j].Hash == hashes[i].Hash:
				equal = append(equal, other.ID)
			default:
				different = append(different, other.ID)
				result.Result = HashesDiffer
			}
		}
		if len(equal) > voters/2 {
			result.Majority = equal
			result.Damaged = different
		}
	}
	if len(result.Majority) == len(s.Members) {
		result.Result = HashesAgree
	} else if result.Result == HashesUnavailable && len(result.Errors) == 0 {
		result.Errors = []string{"the members have different compact revisions"}
	}
	return result
}

// requestHash returns a member's hash at a revision. A learner rejects the request (server/etcdserver/api/v3rpc/util.go).
func (s ClusterStatus) requestHash(ctx context.Context, m MemberStatus, revision int64) (hash *etcdserverpb.HashKVResponse, err error) {
	if m.Error != "" {
		return nil, errNoResponse
	}
	endpoint := m.endpoint
	if m.id == s.sourceID {
		endpoint = s.source.endpoint
	}
	request := &etcdserverpb.HashKVRequest{Revision: revision}
	if revision == m.Revision {
		// Zero selects the newest revision, and bypasses the hash that its compaction has cached (server/storage/mvcc/hash.go).
		request.Revision = 0
	}
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	err = s.source.dialer.call(ctx, endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		hash, err = etcdserverpb.NewMaintenanceClient(conn).HashKV(ctx, request)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case hash.GetHeader().GetMemberId() != m.id: // The endpoint of an external etcd may be a load balancer.
		return nil, errors.New("a different member responded")
	case hash.GetHeader().GetRevision() != m.Revision:
		return nil, errors.New("its revision is still changing")
	}
	return hash, nil
}

// DescribeHashes returns the comparison for people, or an empty string if there was none.
func (s ClusterStatus) DescribeHashes() string {
	var text string
	switch h := s.Hashes; {
	case len(h.Damaged) > 0:
		text = fmt.Sprintf("the data of %s differs from that of %s at revision %d", s.joinNames(h.Damaged), s.joinNames(h.Majority), h.Revision)
	case h.Result == HashesDiffer:
		text = fmt.Sprintf("the members differ at revision %d, and no majority shows which one is damaged; the alarm may name a healthy one", h.Revision)
	case h.Result == HashesAgree:
		text = fmt.Sprintf("all members agree at revision %d", h.Revision)
	case h.Result == HashesUnavailable:
		text = "unavailable, so the alarm may name a healthy member"
	}
	if len(s.Hashes.Errors) > 0 {
		text += " (" + strings.Join(s.Hashes.Errors, "; ") + ")"
	}
	return text
}

func (s ClusterStatus) joinNames(ids []string) string {
	var names []string
	for _, m := range s.Members {
		if slices.Contains(ids, m.ID) {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, " and ")
}
