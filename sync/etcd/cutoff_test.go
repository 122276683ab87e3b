package etcd

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
)

// leaders maps the ID of each member that responds to that of its leader.
type leaders = map[uint64]uint64

// splitCluster is a cluster whose members disagree. The local member has the ID 1.
type splitCluster struct {
	leaders leaders
	// staleIDs is the member list of the local member, and ids is that of the others.
	staleIDs, ids []uint64
	learner       uint64
	isUnconfirmed bool
	alarms        []string
	// storageVersion and isDowngrading are the same for all members.
	storageVersion string
	isDowngrading  bool
	// errs holds the error with which all requests to a member fail.
	errs map[uint64]error
	// lagging is the ID of a member that is far behind the others.
	lagging uint64
	// stalled is the ID of a member that still reports its leader, but neither confirms a list nor grants a lease.
	stalled uint64
	// closedAddress is an advertised address on which no member listens.
	closedAddress string
	// onList, if not nil, is called when a member confirms its list, or fails to.
	onList func(id uint64)
}

type splitMember struct {
	grpc.ClientConnInterface
	cluster *splitCluster
	id      uint64
}

func (c *splitCluster) connect(address string) (grpc.ClientConnInterface, error) {
	id := uint64(1)
	_, _ = fmt.Sscanf(address, "192.0.2.%d:2379", &id)
	if _, responds := c.leaders[id]; !responds || address == c.closedAddress {
		return nil, syscall.ECONNREFUSED
	}
	return splitMember{cluster: c, id: id}, nil
}

func (m splitMember) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	c := m.cluster
	if err := c.errs[m.id]; err != nil {
		return err
	}
	switch response := response.(type) {
	case *etcdserverpb.StatusResponse:
		response.Header = &etcdserverpb.ResponseHeader{MemberId: m.id}
		response.Leader = c.leaders[m.id]
		response.Version = "3.6.16"
		response.StorageVersion = c.storageVersion
		response.DowngradeInfo = &etcdserverpb.DowngradeInfo{Enabled: c.isDowngrading}
		response.Errors = c.alarms
		if m.id != c.lagging {
			response.RaftIndex = 2 * maxLagEntries
			response.RaftAppliedIndex = response.RaftIndex
		}
	case *etcdserverpb.LeaseGrantResponse:
		if m.id == c.stalled {
			return errNoResponse
		}
	case *etcdserverpb.MemberListResponse:
		if request.(*etcdserverpb.MemberListRequest).GetLinearizable() {
			if c.onList != nil {
				synctest.Wait() // The concurrent requests have finished.
				c.onList(m.id)
			}
			if c.isUnconfirmed || c.leaders[m.id] == 0 || m.id == c.stalled {
				return errNoResponse
			}
		}
		ids := c.ids
		if m.id == 1 {
			ids = c.staleIDs
		}
		for _, id := range ids {
			urls := []string{fmt.Sprintf("http://192.0.2.%d:2379", id)}
			response.Members = append(response.Members, &etcdserverpb.Member{ID: id, Name: fmt.Sprint("n", id), ClientURLs: urls, IsLearner: id == c.learner})
		}
	}
	return nil
}

func TestClient_RestartsAMemberThatIsCutOff(t *testing.T) {
	const unconfirmed = "this node's member has no leader"
	five := []uint64{1, 2, 3, 4, 5}
	for name, test := range map[string]struct {
		cluster splitCluster
		// later replaces the leaders once the member with the ID trigger is asked for a confirmed list.
		later   leaders
		trigger uint64
		image   string
		flags   []string
		want    string
	}{
		"the others have a quorum":             {},
		"two of five are cut off":              {cluster: splitCluster{leaders: leaders{1: 0, 2: 0, 3: 3, 4: 3, 5: 3}, staleIDs: five, ids: five}},
		"a member has been replaced since":     {cluster: splitCluster{leaders: leaders{1: 0, 2: 4, 4: 4}, ids: []uint64{1, 2, 4}}},
		"the advertised URL is wrong too":      {cluster: splitCluster{closedAddress: "192.0.2.1:2379"}},
		"no member has a leader":               {cluster: splitCluster{leaders: leaders{1: 0, 2: 0, 3: 0}}},
		"only the stale list shows a quorum":   {cluster: splitCluster{ids: five}, want: unconfirmed},
		"the member has been removed":          {cluster: splitCluster{ids: []uint64{2, 3}}, want: unconfirmed},
		"the other member has been removed":    {cluster: splitCluster{ids: []uint64{1, 3}}, want: unconfirmed},
		"no quorum confirms the list":          {cluster: splitCluster{isUnconfirmed: true}, want: unconfirmed},
		"the others follow this member":        {cluster: splitCluster{leaders: leaders{1: 0, 2: 1, 3: 1}}, want: unconfirmed},
		"the others disagree":                  {cluster: splitCluster{leaders: leaders{1: 0, 2: 2, 3: 3}}, want: "different leader"},
		"another member does not respond":      {cluster: splitCluster{leaders: leaders{1: 0, 2: 2}}, want: "n3 is not healthy"},
		"the member is a learner":              {cluster: splitCluster{learner: 1}, want: "learner"},
		"the member returns as another dies":   {trigger: 2, later: leaders{1: 2, 2: 2}, want: unconfirmed},
		"the member stops responding":          {trigger: 2, later: leaders{2: 2, 3: 2}, want: unconfirmed},
		"the member has only just lost touch":  {cluster: splitCluster{leaders: leaders{1: 2, 2: 2, 3: 2}}, trigger: 1, later: leaders{1: 0, 2: 2, 3: 2}, want: "latency"},
		"an alarm is active":                   {cluster: splitCluster{alarms: []string{"alarm:CORRUPT"}}, want: "`perch etcd status`"},
		"the change skips a minor version":     {image: ":3.8.0", want: "more than one minor"},
		"the change would force a new cluster": {flags: []string{"--force-new-cluster"}, want: "force-new-cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := test.cluster.withDefaults()
				c.onList = func(id uint64) {
					if id == test.trigger {
						c.leaders = test.later
					}
				}
				container := corev1.Container{Name: "etcd", Image: "etcd" + test.image, Command: append([]string{"etcd", "--name=n1"}, test.flags...)}
				pod := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{container}}}
				objections, err := New(Config{Connect: c.connect, Timeout: time.Second}).CheckRestart(t.Context(), pod, pod)
				if err != nil || (len(objections) == 0) != (test.want == "") || !strings.Contains(fmt.Sprint(objections), test.want) {
					t.Errorf("CheckRestart() = %v, %v; want %q", objections, err, test.want)
				}
			})
		})
	}
}

// withDefaults completes a cluster of three members, of which only the local one has no leader.
func (c *splitCluster) withDefaults() *splitCluster {
	if c.leaders == nil {
		c.leaders = map[uint64]uint64{1: 0, 2: 2, 3: 2}
	}
	if c.ids == nil {
		c.ids = []uint64{1, 2, 3}
	}
	if c.staleIDs == nil {
		c.staleIDs = []uint64{1, 2, 3}
	}
	return c
}

func TestCluster_IsNotCutOffDuringAnElection(t *testing.T) {
	if members("a:3.7:0 b:3.7:0 c:3.7:0").isLocalMemberCutOff() {
		t.Error("members without a leader count as a quorum")
	}
}
