package assembly

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"

	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// Dependencies replaces the external systems that an agent uses. A nil field selects the real system. The agent
// configuration still decides whether a dependency is used at all.
type Dependencies struct {
	// Source replaces the Git repository. Node.Close does not close it.
	Source agent.Source
	// Kubelet replaces the kubelet and the container runtime.
	Kubelet Kubelet
	// Host replaces the memory, ports and files of the machine during a rehearsal. The guards then do not ask the machine.
	Host temppod.Host
	// Mirrors replaces the mirror Pods in the API server.
	Mirrors rollout.Mirrors

	// DialEtcd opens network connections to etcd members.
	DialEtcd func(ctx context.Context, network, address string) (net.Conn, error)
	// ConnectEtcd opens gRPC connections to etcd members.
	ConnectEtcd func(address string) (grpc.ClientConnInterface, error)

	// ClusterTransport carries the requests for rollout slots, Node annotations and Events.
	ClusterTransport http.RoundTripper
	// PeerTransport carries the readiness probes of API servers.
	PeerTransport http.RoundTripper
	// NotificationTransport carries notifications.
	NotificationTransport http.RoundTripper

	// PollRandom is the source of the jitter of polls.
	PollRandom *rand.Rand
	// ClusterRandom is the source of the jitter of requests to the API server.
	ClusterRandom *rand.Rand

	// WatchManifests replaces inotify.
	WatchManifests agent.WatchFunc

	// Adjust may wrap or replace what has been wired, before the rollout and the agent are built from it.
	Adjust func(*rollout.Dependencies, *agent.Dependencies)
}

// Caches lets the simulator share expensive results between thousands of agents. Each function must return the same
// result as the one that it replaces. A nil field disables that cache.
type Caches struct {
	// Render replaces render.Overlays.
	Render agent.Renderer
	// ParseManifest replaces render.Parse.
	ParseManifest func(file string, data []byte) (render.Manifest, error)
	// EncodeManifest replaces render.Manifest.Bytes.
	EncodeManifest func(manifest render.Manifest, attempt int) []byte
	// CountManifestChanges returns how often the manifest directory has changed, so that a scan can be reused.
	CountManifestChanges func() int64
}

// Limits lowers the bounds of the agent's collections, so that a short simulation reaches them. The zero value keeps
// the defaults.
type Limits struct {
	State         state.Limits
	Fleet         fleet.Limits
	Notifications notify.Limits
}
