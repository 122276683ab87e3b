//go:build e2e

package etcdmembers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

func (m *member) back(t *testing.T, within time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	return m.cluster.perch().WaitForRejoin(ctx, m.pod(), func() {})
}

// notBack wants the end of the wait to say what is missing.
func (m *member) notBack(t *testing.T, says string) {
	t.Helper()
	if err := m.back(t, 2*patience); err == nil || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: got %v, want %q", m.name, err, says)
	}
}

func TestAMemberIsBackWhenItHasWhatTheOthersHave(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	a, b, third := c.members[0], c.members[1], c.members[2]
	third.kill()
	third.notBack(t, "not listening")
	value := strings.Repeat("x", 100<<10)
	for i := range 300 { // more than --snapshot-count, so that the log that is missing is not kept
		a.put(t, fmt.Sprint("key-", i%20), fmt.Sprint(i, value))
	}
	a.put(t, "last", "written")
	third.start(t)
	if err := third.back(t, time.Minute); err != nil {
		t.Fatal(err)
	}
	if got := third.get(t, "last"); got != "written" {
		t.Errorf("it is called back, and has %q", got)
	}
	b.kill()
	third.kill()
	a.unled(t)
	a.notBack(t, "the member has no leader")
	b.start(t)
	if err := a.back(t, time.Minute); err != nil {
		t.Errorf("two of three are a quorum: %v", err)
	}
}

func TestTheOnlyMemberIsBackAlone(t *testing.T) {
	c := newCluster(t, "3.7")
	c.members[0].kill()
	c.members[0].start(t)
	if err := c.members[0].back(t, time.Minute); err != nil {
		t.Error(err)
	}
}

func TestALearnerIsNotBack(t *testing.T) {
	c := newCluster(t, "3.7")
	m := c.member(t, "3.7")
	m.state = "existing"
	eventually(t, "a learner is added", func() error {
		return c.members[0].do(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peerURL()}, IsLearner: true})
			return err
		})
	})
	m.start(t)
	m.notBack(t, "is still a learner")
}

// A quota that is too small is this member's own mistake; an alarm that is left over from one that was raised since is not.
func TestAMemberThatIsOutOfSpaceIsNotBackUntilItsQuotaIsRaised(t *testing.T) {
	c := prepared(t, "3.7")
	m := c.members[0]
	m.extra = []string{fmt.Sprint("--quota-backend-bytes=", 1<<20)}
	m.start(t)
	m.ready(t)
	value := strings.Repeat("x", 100<<10)
	for i := range 100 {
		err := m.do(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, i), Value: []byte(value)})
			return err
		})
		if err != nil {
			break
		}
	}
	eventually(t, "it is out of space", func() error {
		if len(m.status(t).Errors) == 0 {
			return errors.New("it is not")
		}
		return nil
	})
	m.notBack(t, "NOSPACE")
	m.mayNot(t, nil, "alarm NOSPACE", "--quota-backend-bytes")
	m.kill()
	m.extra = []string{fmt.Sprint("--quota-backend-bytes=", 64<<20)}
	m.start(t)
	if err := m.back(t, time.Minute); err != nil {
		t.Error(err)
	}
}
