package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/enroll"
	"github.com/perch-gitops/perch/sync/state"
)

// checkCoordination sends the agent's own requests as dry runs, because a valid kubeconfig proves neither that the node
// is enrolled nor that the admission policy is in force.
func checkCoordination(ctx context.Context, n *Node) Result {
	c := n.Config
	isStandalone := c.Kubelet.Kubeconfig != nil && *c.Kubelet.Kubeconfig == ""
	switch {
	case c.Kubernetes.Coordination == config.CoordinationNone:
		return skip("kubernetes.coordination is none" + n.describeIgnoredGroups())
	case !c.Kubernetes.IsEnabled() && isStandalone:
		return skip("the kubelet does not belong to a cluster" + n.describeIgnoredGroups())
	case !c.Kubernetes.IsEnabled():
		return warn("this node does not use rollout slots, so a bad commit reaches every node"+n.describeIgnoredGroups(),
			"run `perch setup` once the node has joined its cluster, or `perch setup --coordination none` for a standalone node")
	}
	cluster := assembly.ClusterConfig(c, n.options.Version)
	enrollFix := "as a cluster administrator, run `" + apiclient.EnrollCommand(c.Node.Name, c.Kubernetes.Namespace) + "`"
	switch err := enroll.CheckAccess(ctx, cluster.Access); {
	case errors.Is(err, apiclient.ErrNotEnrolled):
		return Result{Status: Fail, Message: "node " + c.Node.Name + " is not enrolled, so it cannot acquire a rollout slot", Fix: enrollFix, Err: err}
	case errors.Is(err, enroll.ErrPolicyNotInForce):
		return failWithError(err, enrollFix)
	case err != nil:
		return failWithError(err, "restore access to the API server; until then, only `perch sync --alone` applies a new commit")
	}
	problems := append(n.findWarnings(state.WarningPeers), n.checkFallbackServers(ctx, cluster)...)
	return combine(problems, pass("this node can acquire rollout slots, and can modify only its own Node"))
}

// describeIgnoredGroups returns a message suffix for a node without slots, if the fleet file has settings that need them.
func (n *Node) describeIgnoredGroups() string {
	if n.revision == nil {
		return ""
	}
	place := n.revision.Place
	if len(place.Before) == 0 && place.Group.MaxUnavailable == nil && place.Group.Soak.Duration == 0 {
		return ""
	}
	return "; only `pause` applies from rollout.groups, because their order, `maxUnavailable` and `soak` need rollout slots"
}

// checkFallbackServers warns if the agent could not report a rollback of its own API server to the other nodes.
func (n *Node) checkFallbackServers(ctx context.Context, cluster fleet.Config) []Result {
	if !n.hasEtcdPeers(ctx) {
		return nil
	}
	servers, err := apiclient.ProbeServers(ctx, cluster.Access)
	if err == nil && slices.ContainsFunc(servers, func(s apiclient.ServerStatus) bool { return !s.IsLocal && s.Err == nil }) {
		return nil
	}
	fix := "add the control plane endpoint to kubernetes.servers in " + n.options.ConfigPath
	if n.Config.Kubernetes.Kubeconfig != "" {
		fix = "set the server in " + n.Config.Kubernetes.Kubeconfig + " to the control plane endpoint"
	}
	return []Result{warn("the agent can reach only this node's API server, so it cannot coordinate while that server is down", fix)}
}

func checkCredential(_ context.Context, n *Node) Result {
	c := n.Config
	if !c.Kubernetes.IsEnabled() {
		return skip("the agent does not connect to the cluster")
	}
	usesKubelet := c.Kubernetes.Identity == config.IdentityKubelet
	fix := "remove kubernetes.kubeconfig from " + n.options.ConfigPath + " and run `perch setup`, which uses the kubelet's rotating credential"
	if usesKubelet {
		fix = "set rotateCertificates in the kubelet configuration, and make " + c.Kubelet.KubeconfigPath +
			" refer to kubelet-client-current.pem, as `kubeadm init phase kubelet-finalize all` does"
	}
	credential, err := apiclient.ReadCredential(assembly.ClusterConfig(c, n.options.Version).Access)
	switch {
	case err != nil && usesKubelet:
		return failWithError(err, "if this node has not joined its cluster, run `kubeadm join`; otherwise check kubelet.kubeconfig and node.name in "+n.options.ConfigPath)
	case err != nil:
		return failWithError(err, fix)
	case credential.NotAfter.IsZero():
		return warn(credential.File+" contains no certificate, so perch cannot determine when the credential expires", fix)
	case time.Now().After(credential.NotAfter):
		if usesKubelet {
			fix = certificates.ExpiredKubeletAdvice
		}
		return fail(fmt.Sprintf("%s expired on %s", credential.File, formatDate(credential.NotAfter)), fix)
	case !credential.IsRotated:
		return warn(fmt.Sprintf("%s is not rotated automatically, and expires on %s", credential.File, formatDate(credential.NotAfter)), fix)
	}
	return pass("the kubelet rotates %s", credential.File)
}

func formatDate(t time.Time) string { return t.UTC().Format(time.DateOnly) }
