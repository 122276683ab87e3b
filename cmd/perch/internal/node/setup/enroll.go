package setup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/checks"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/enroll"
)

const (
	// grantTimeout limits the wait for the API servers' authorizers to observe a new grant.
	grantTimeout       = 15 * time.Second
	grantRetryInterval = 500 * time.Millisecond
)

// enroll grants this node its identity if an admin kubeconfig is available. A failure is only noted, because the
// coordination check determines whether it matters.
func (r *runner) enroll(ctx context.Context) error {
	c := r.node.Config
	if c.Kubernetes.Identity != config.IdentityKubelet {
		return nil
	}
	// $KUBECONFIG and ~/.kube/config are not used, because they may select a different cluster.
	kubeadmAdmin := filepath.Join(filepath.Dir(c.Kubelet.KubeconfigPath), "admin.conf")
	kubeconfig := r.AdminKubeconfig
	if kubeconfig == "" && exists(kubeadmAdmin) {
		kubeconfig = kubeadmAdmin
	}
	if kubeconfig == "" {
		return nil
	}
	admin := fleet.Config{Access: apiclient.Access{IsOperator: true, Kubeconfig: kubeconfig, Namespace: c.Kubernetes.Namespace, Version: r.Version}}
	enrollment, err := enroll.Enroll(ctx, admin.Access, enroll.Options{Nodes: []string{c.Node.Name}, DryRun: r.DryRun})
	r.report.Notes = append(r.report.Notes, enrollment.Notes...)
	for _, object := range enrollment.Objects {
		if verb, isChange := objectVerbs[object.Action]; isChange {
			r.report.Actions = append(r.report.Actions, Action{Target: targetCluster, Change: verb + " " + object.String()})
		}
	}
	if err != nil {
		r.report.Notes = append(r.report.Notes, fmt.Sprintf("failed to enroll this node with %s: %v", kubeconfig, err))
		return ctx.Err()
	}
	r.isEnrolled = true
	// The agent reads the address in admin.conf itself.
	if kubeconfig != kubeadmAdmin && !slices.Contains(c.Kubernetes.Servers, enrollment.Server) {
		r.node.Config.Kubernetes.Servers = append(c.Kubernetes.Servers, enrollment.Server)
		if err := r.applySettings(r.desired, newSetting("kubernetes.servers", listItem(enrollment.Server))); err != nil {
			return err
		}
	}
	if enrollment.HasChanges() && !r.DryRun {
		r.waitForGrant(ctx)
	}
	return nil
}

// objectVerbs describes the enrollment actions that change an object.
var objectVerbs = map[enroll.ObjectAction]string{enroll.ObjectCreated: "create", enroll.ObjectUpdated: "update", enroll.ObjectDeleted: "delete"}

// waitForGrant waits until the agent's requests succeed. The coordination check reports it if they never do.
func (r *runner) waitForGrant(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, grantTimeout)
	defer cancel()
	agent := assembly.ClusterConfig(r.node.Config, r.Version)
	for enroll.CheckAccess(ctx, agent.Access) != nil {
		if !wait.Sleep(ctx, grantRetryInterval) {
			return
		}
	}
}

// tolerateMissingEnrollment keeps a missing grant from failing the setup. The agent can adopt the node without one, and
// applies no commit until it can acquire a rollout slot.
func (r *runner) tolerateMissingEnrollment(result *checks.Result) {
	switch {
	case !errors.Is(result.Err, apiclient.ErrNotEnrolled):
	case r.DryRun && r.isEnrolled:
		*result = checks.Result{Name: result.Name, Status: checks.Skip, Message: "requires the enrollment that this dry run omits"}
	default:
		result.Status = checks.Warn
		r.report.EnrollCommand = apiclient.EnrollCommand(r.node.Config.Node.Name, r.node.Config.Kubernetes.Namespace)
	}
}
