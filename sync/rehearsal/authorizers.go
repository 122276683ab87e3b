package rehearsal

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks that the authorizers of a new API server decide on an ordinary user. The other checks use identities
// that a webhook usually exempts. The check never fails, because the webhook may be down only for now.

var authorizersCheck = check{
	name: CheckAuthorizers, probe: (*controlPlane).probeAuthorizers,
	success: "the authorizers decide on an ordinary user",
}

// probeAuthorizers makes two reads that RBAC allows. An unreachable webhook that fails open turns every denial into 500
// too, so only an allowed request tells it from one that fails closed. The second read is for a webhook whose
// matchConditions select only resources in a namespace.
func (p *controlPlane) probeAuthorizers(ctx context.Context) error {
	if err := p.readAsOrdinaryUser(ctx, "/api"); err != nil {
		return err
	}
	err := p.create(ctx, "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system/rolebindings", "RoleBinding", map[string]any{
		"metadata": map[string]string{"name": objectName},
		"roleRef":  map[string]string{"kind": "Role", "name": "extension-apiserver-authentication-reader"},
		"subjects": []map[string]string{{"kind": "User", "name": temppod.OrdinaryUser}},
	})
	if isFailure(err) { // The administrator bypasses the authorizers, so this says nothing about them.
		if isTimeout(err) {
			return temppod.NewShortageError(temppod.LacksTime, "%v", err)
		}
		return temppod.NewVerdictError(temppod.Inconclusive, "%v", err)
	} else if err != nil {
		return err
	}
	return p.readAsOrdinaryUser(ctx, "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication")
}

// readAsOrdinaryUser fails only for a status of 5xx. A denial passes, because a good policy may deny strangers.
func (p *controlPlane) readAsOrdinaryUser(ctx context.Context, path string) error {
	p.checker.rehearser.Heartbeat()
	err := p.server.Access.ReadAsOrdinaryUser(ctx, path)
	switch status := kubeapi.StatusCode(err); {
	case status >= http.StatusInternalServerError:
		return fmt.Errorf("the authorizers give no decision on an ordinary user: GET %s: %w", path, err)
	case err != nil && status == 0:
		return temppod.NewShortageError(temppod.LacksTime, "an ordinary user got no response: GET %s: %v", path, err)
	default:
		return nil
	}
}

// judgeAuthorizers makes a regression inconclusive, and adds what it has learned to the API server's result.
func (c *checker) judgeAuthorizers(results Results) {
	server, _ := c.findOwner(authorizersCheck)
	i := slices.IndexFunc(results, func(result Result) bool { return result.Pod == server.Manifest.String() })
	if i < 0 { // The API server does not change.
		return
	}
	outcome := c.outcomes[CheckAuthorizers]
	results[i].HasWorkingAuthorizers = outcome == nil
	if temppod.VerdictOf(outcome) == temppod.Failed {
		results[i].AuthorizerFailure = outcome.Error()
		c.outcomes[CheckAuthorizers] = temppod.NewVerdictError(temppod.Inconclusive, "only with the new manifests, %v", outcome)
	}
}
