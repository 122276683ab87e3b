package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
)

// maxSnapshotBytes limits a snapshot, whose usual size is below 100 KiB.
const maxSnapshotBytes = 1 << 20

// ReadSnapshot reads a node's status and history through its kubelet. It writes nothing, so it also works while etcd is full.
func ReadSnapshot(ctx context.Context, c Config, name string) (snapshot status.Snapshot, cluster Identity, err error) {
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return snapshot, cluster, err
	}
	defer client.Close()
	var node corev1.Node
	nodeErr := client.Get(ctx, apiclient.NodePath(name), &node)
	cluster, err = c.identify([]Member{parseMember(&node)})
	if err = errors.Join(nodeErr, err); err == nil {
		snapshot, err = client.getSnapshot(ctx, name)
	}
	// The usual advice would be wrong. perch:operators must never get nodes/proxy, which also runs commands in containers.
	if apiclient.HasStatusCode(err, http.StatusForbidden) {
		err = errors.New("access is forbidden: this requires the kubeconfig of a cluster administrator")
	}
	return snapshot, cluster, err
}

func (c *apiClient) getSnapshot(ctx context.Context, name string) (status.Snapshot, error) {
	var data json.RawMessage
	path := apiclient.NodePath(name) + "/proxy/logs/perch/" + status.SnapshotFile
	// The kubelet's route declares no media type, so it rejects any specific one (pkg/kubelet/server, InstallSystemLogHandler).
	err := c.Do(ctx, apiclient.Request{Method: http.MethodGet, Path: path, Header: http.Header{"Accept": {"*/*"}}, MaxResponseBytes: maxSnapshotBytes}, &data)
	if apiclient.HasStatusCode(err, http.StatusNotFound) {
		err = errors.New("its kubelet has no status file: the agent is stopped, cannot write to /var/log/perch, or has another state.statusDir")
	}
	if err != nil {
		return status.Snapshot{}, err
	}
	// The API server passes on the kubelet's Date header, so the age depends on no clock but the node's.
	snapshot, err := status.DecodeSnapshot(data, c.ServerTime)
	if err == nil && snapshot.Status.Name != name {
		err = fmt.Errorf("its kubelet serves the status of node %.253q", snapshot.Status.Name)
	}
	return snapshot, err
}
