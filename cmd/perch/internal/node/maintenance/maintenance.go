// Package maintenance removes and defragments etcd members at an operator's command.
package maintenance

import (
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/status"
)

// Cluster is the etcd cluster of this node's member. Its methods return a *control.ConflictError if they refuse.
type Cluster struct {
	Etcd     *etcd.Client
	Member   render.Manifest
	Operator operator.Operator
	// Node is the stored status of this node.
	Node status.Node
	// IsEtcdHost is true if this node runs no API server.
	IsEtcdHost bool
	// NeedsDiscoveryFile is true if an API server may deny the anonymous request of kubeadm's token discovery.
	NeedsDiscoveryFile bool
	// DefragmentsAll includes the members with little unused space, which may still hold deleted values.
	DefragmentsAll bool
}
