package repocmd

import (
	"context"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

// EndpointReader returns kubeadm's controlPlaneEndpoint from the cluster that has an API server at one of the addresses.
// It comes from the caller, because this package must not depend on a Kubernetes client.
type EndpointReader func(ctx context.Context, o *cli.Options, addresses []string) (endpoint string, isKnown bool)

// checkEndpoint returns a note if kubeadm will or may refuse to join the added node, because the cluster has no
// controlPlaneEndpoint (cmd/kubeadm/app/cmd/phases/join, checkIfReadyForAdditionalControlPlane).
func (r NodeResult) checkEndpoint(ctx context.Context, o *cli.Options, readEndpoint EndpointReader) string {
	const advice = "add one as docs/nodes.md#add-an-endpoint describes"
	if r.change.Added.Name == "" || r.edit.IsEtcdHost {
		return ""
	}
	endpoint, isKnown := readEndpoint(ctx, o, r.edit.SurvivorAddresses)
	// The repository does not have the setting, but a second control-plane node suggests that kubeadm has already joined one.
	isSecondNode := len(r.edit.SurvivorAddresses) == 1 && r.change.Removed == ""
	switch {
	case isKnown && endpoint == "":
		return "the cluster has no controlPlaneEndpoint, so kubeadm will refuse to join " + r.change.Added.Name + "; first " + advice
	case !isKnown && isSecondNode:
		return "kubeadm joins " + r.change.Added.Name + " only if `kubectl -n kube-system get configmap kubeadm-config -o yaml` " +
			"shows a controlPlaneEndpoint; otherwise, first " + advice
	}
	return ""
}
