package health

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
)

// maxLeaseNameBytes is the limit on a namespace, a slash and a name.
const maxLeaseNameBytes = 317

// Lease is the leader election record of a controller manager or scheduler.
type Lease struct {
	// Name has the form namespace/name.
	Name string
	// Holder identifies a process. It is empty if the Lease is released or does not exist.
	Holder string
	// IsLocal is true if that process has run on this node.
	IsLocal bool
	// AcquiredAt and RenewedAt are both taken from the holder's clock.
	AcquiredAt, RenewedAt time.Time
	Duration              time.Duration
}

// Leases reads the Leases of the controller managers and schedulers on this node.
type Leases struct{ *connection }

// ReadLease reads the Lease of a Pod with that Pod's own settings and credential. It returns controlplane.ErrNoElection if
// the Pod has none. After another error, the result has a name if the settings were readable.
func (l *Leases) ReadLease(ctx context.Context, manifest render.Manifest) (Lease, error) {
	l.config.Heartbeat()
	election, err := controlplane.ReadElection(manifest.Pod)
	if err != nil {
		return Lease{}, err
	}
	lease := Lease{Name: sanitize.Text(election.Namespace+"/"+election.Name, maxLeaseNameBytes)}
	client, err := kubeapi.FromKubeconfigIn(election.ReadFile, election.Kubeconfig, election.Server)
	if err != nil {
		return lease, fmt.Errorf("read Lease %s: the kubeconfig of Pod %s is unusable", lease.Name, manifest) // The error may quote the file.
	}
	var object struct {
		Spec struct {
			HolderIdentity       string    `json:"holderIdentity"`
			LeaseDurationSeconds int32     `json:"leaseDurationSeconds"`
			AcquireTime          time.Time `json:"acquireTime"`
			RenewTime            time.Time `json:"renewTime"`
		} `json:"spec"`
	}
	path := "/apis/coordination.k8s.io/v1/namespaces/" + url.PathEscape(election.Namespace) + "/leases/" + url.PathEscape(election.Name)
	err = client.Get(ctx, path, &object)
	// The component expects a certificate for the host in --master (k8s.io/client-go/tools/clientcmd, getCluster). perch
	// also accepts the kubeconfig's name, so that it sees the abandoned Lease of a component that cannot connect.
	if election.Server != "" && kubeapi.IsUntrusted(err) {
		client.TLS.ServerName = ""
		err = client.Get(ctx, path, &object)
	}
	if err != nil && !kubeapi.IsNotFound(err) {
		return lease, fmt.Errorf("read Lease %s: %w", lease.Name, err)
	}
	lease.Holder = object.Spec.HolderIdentity
	lease.IsLocal = l.isLocalHolder(manifest, lease.Holder)
	lease.AcquiredAt = object.Spec.AcquireTime
	lease.RenewedAt = object.Spec.RenewTime
	lease.Duration = time.Duration(object.Spec.LeaseDurationSeconds) * time.Second
	return lease, nil
}

// isLocalHolder reports whether an identity belongs to a Pod on this node. It consists of the container's host name, an
// underscore and a UUID (Run in k8s.io/kubernetes/cmd/kube-controller-manager/app, and makeLeaderElectionConfig in
// cmd/kube-scheduler/app/options).
func (l *Leases) isLocalHolder(manifest render.Manifest, holder string) bool {
	host, _, hasID := strings.Cut(holder, "_")
	if !manifest.Pod.Spec.HostNetwork {
		return hasID && host == cmp.Or(manifest.Pod.Spec.Hostname, l.staticPodName(manifest))
	}
	hostname, err := os.Hostname()
	return hasID && err == nil && host == hostname
}
