package restore

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// Machine holds what a restore uses on this node.
type Machine struct {
	Config config.AgentConfiguration
	// Backups opens backups and snapshots.
	Backups        *backup.Manager
	Etcd           Etcd
	RestartKubelet func(context.Context) error
	// KubeletErr is set if the kubelet is not set up yet, as on a new machine. Node and Drills are nil then.
	KubeletErr error
	Node       Node
	// Drills runs the temporary Pods that test and restore a snapshot.
	Drills *drill.Runner
}

// Node provides access to the kubelet and the container runtime. It is implemented by health.Node.
type Node interface {
	// CheckRunning returns an error unless the kubelet would start a Pod.
	CheckRunning(ctx context.Context) error
	// StopPod stops all containers of a Pod through the container runtime.
	StopPod(ctx context.Context, manifest render.Manifest) error
	Report(ctx context.Context, manifests render.Manifests) (health.Report, error)
}

// Etcd sends requests to the member of a Pod and to its peers. It is implemented by etcd.Client.
type Etcd interface {
	Probe(ctx context.Context, pod *corev1.Pod, members []etcd.Member) ([]etcd.ProbeResult, error)
	Membership(ctx context.Context, pod *corev1.Pod) (etcd.Membership, error)
	Usage(ctx context.Context, pod *corev1.Pod) (state.EtcdUsage, error)
	SaveTemporarySnapshot(ctx context.Context, pod *corev1.Pod, path string) (etcd.SnapshotFile, error)
	Freeze(ctx context.Context, pod *corev1.Pod, revision int64) error
	DisarmAlarms(ctx context.Context, pod *corev1.Pod) (int, error)
}
