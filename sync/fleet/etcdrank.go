package fleet

import (
	"encoding/json"

	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationEtcdRank holds the position of the node's etcd member in a rollout.
const AnnotationEtcdRank = "perch/etcd-rank"

// etcdRank is the value of AnnotationEtcdRank.
type etcdRank struct {
	Rank int `json:"rank"`
	// Commit is the value of AnnotationDesired at the time. The rank applies only to that commit.
	Commit string `json:"commit"`
}

// encodeEtcdRank returns this node's AnnotationEtcdRank. It is empty while the node wants a slot for a commit that leaves
// etcd alone, so that such commits roll out in the usual order.
func (c *Cluster) encodeEtcdRank(node status.Node) string {
	desired := commitOrEmpty(node.Desired)
	isOtherChange := desired == c.commitWithoutEtcd && desired != commitOrEmpty(node.Confirmed)
	if c.config.EtcdRank == nil || desired == "" || isOtherChange {
		return ""
	}
	rank := c.config.EtcdRank()
	if rank == 0 {
		return ""
	}
	return toJSON(etcdRank{Rank: rank, Commit: desired})
}

// parseEtcdRank returns the rank in a Node's annotations, or 0 if it is missing, invalid or obsolete.
func parseEtcdRank(annotations map[string]string) int {
	var published etcdRank
	if json.Unmarshal([]byte(annotations[AnnotationEtcdRank]), &published) != nil || published.Commit != annotations[AnnotationDesired] {
		return 0
	}
	return published.Rank
}
