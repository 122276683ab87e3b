//go:build e2e

package etcdmembers

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// startLearner adds a learner to the cluster, and returns once it responds.
func (c *cluster) startLearner(t *testing.T, version string) *member {
	t.Helper()
	learner := c.member(t, version)
	learner.state = "existing"
	c.members[0].must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
		request := &pb.MemberAddRequest{PeerURLs: []string{learner.peerURL()}, IsLearner: true}
		_, err := pb.NewClusterClient(conn).MemberAdd(ctx, request)
		return err
	})
	learner.start(t)
	eventually(t, "the learner responds", func() error {
		return learner.do(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			return err
		})
	})
	return learner
}

func TestLearner_IsToldToBePromoted(t *testing.T) {
	for _, version := range []string{"3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			c := newCluster(t, version)
			voter := c.members[0]
			learner := c.startLearner(t, version)
			promote := fmt.Sprintf("etcdctl member promote %x", learner.status(t).Header.MemberId)
			perch := agenttest.Perch()
			onLearner := "--config=" + learner.writeAgentConfig(t)
			onVoter := "--config=" + voter.writeAgentConfig(t)

			testutil.Run(t, perch, onLearner, "etcd", "status").Want(1, "is still a learner", promote)
			testutil.Run(t, perch, onVoter, "etcd", "status").Want(0, "cp-2 is still a learner", promote)
			// The node has no kubelet, so other checks fail too.
			if output := testutil.Run(t, perch, onLearner, "check").Want(1, "is still a learner", promote); strings.Contains(output, "set etcd.endpoint") {
				t.Errorf("the check blames the configuration:\n%s", output)
			}
			learner.notBack(t, promote)

			// etcd promotes a learner only once it has caught up.
			script := fmt.Sprintf("for _ in $(seq 60); do %s --endpoints %s --cacert ca.crt --cert server.crt --key server.key && exit; sleep 1; done; exit 1",
				promote, voter.url())
			testutil.In(t, c.authority.dir, testutil.Path(filepath.Join(c.cache, "etcd-3.7"))).Run("bash", "-c", script).Want(0)
			learner.ready(t)
			if output := testutil.Run(t, perch, onLearner, "etcd", "status").Want(0, "follower"); strings.Contains(output, "learner") {
				t.Errorf("the promoted member is still called a learner:\n%s", output)
			}
		})
	}
}
