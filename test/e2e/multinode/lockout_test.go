//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/node"
)

// installAuthorizers writes one configuration for each policy of the webhook at a URL, and selects the lenient one.
const installAuthorizers = `cd /etc/kubernetes/pki
for policy in lenient strict; do
cat > $policy.conf <<END
{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a}}],
 clusters: [{name: a, cluster: {server: "%s/$policy"}}]}
END
cat > $policy.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
- {type: Node, name: node}
- type: Webhook
  name: tenants
  webhook:
    timeout: 3s
    subjectAccessReviewVersion: v1
    matchConditionSubjectAccessReviewVersion: v1
    failurePolicy: Deny
    connectionInfo: {type: KubeConfigFile, kubeConfigFile: $PWD/$policy.conf}
    matchConditions: [{expression: "!request.user.startsWith('system:')"}]
- {type: RBAC, name: rbac}
END
done
cd /etc/kubernetes/manifests
sed 's|--authorization-mode=.*|--authorization-config=/etc/kubernetes/pki/lenient.yaml|' kube-apiserver.yaml > .next
mv .next kube-apiserver.yaml`

// authorizationWebhook denies the agents at /strict, and otherwise leaves the decision to RBAC.
type authorizationWebhook struct {
	// downUntil is the Unix time until which every request fails.
	downUntil atomic.Int64
	// failedRequests counts the requests of agents that have failed in that way.
	failedRequests atomic.Int64
}

func (h *authorizationWebhook) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var review struct{ Spec struct{ User string } }
	_ = json.NewDecoder(request.Body).Decode(&review) // An invalid review names no agent.
	isAgent := strings.HasPrefix(review.Spec.User, "perch:node:")
	if time.Now().Unix() < h.downUntil.Load() {
		if isAgent {
			h.failedRequests.Add(1)
		}
		http.Error(w, "the policy is loading", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "status": {"denied": %t}}`,
		isAgent && request.URL.Path == "/strict")
}

func TestAuthorizer_CannotLockOutTheRevert(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	c := clusterInUse{newAdoption(ctx, t)} // Its helpers need no workloads.
	webhook := c.installAuthorizationWebhook(ctx)
	commands := readAdoptionCommands(t)
	c.runOnLaptop(ctx, ".", commands[0])
	for _, m := range c.Nodes {
		c.runOnNode(ctx, m, commands[1], "No Pod was restarted.")
	}
	c.awaitCommit(ctx, c.readHead(), time.Minute)

	c.run("a policy that denies the agents stops at the first node", func(t *testing.T) {
		commit := c.push(ctx, "Use the strict policy", `sed -i 's/lenient.yaml/strict.yaml/' base/kube-apiserver.yaml`)
		first := c.awaitRollback(ctx, commit, "served the agent before the change")
		if status := c.readStatus(ctx, first); len(status.Rejected) != 1 {
			t.Errorf("%s has not blocked the commit: %+v", first.Name, status)
		}
		c.revert(ctx, commit)
		for _, m := range c.Nodes {
			if m != first && strings.Contains(c.readAgentLog(m), "acquired rollout slot") {
				t.Errorf("%s has begun the commit too", m.Name)
			}
		}
	})
	c.run("a webhook that fails for a minute after each restart causes no rollback", func(t *testing.T) {
		stop := wait.Go(ctx, func(ctx context.Context) { c.failAfterRestarts(ctx, webhook) })
		defer stop()
		commit := c.push(ctx, "Keep Events longer", `sed -i 's/^    - kube-apiserver$/&\n    - --event-ttl=2h/' base/kube-apiserver.yaml`)
		c.awaitStatus(ctx, "a node has confirmed the commit", func(s nodeStatus) bool {
			if len(s.Deferred) > 0 || len(s.Rejected) > 1 {
				t.Fatalf("the commit was rolled back: %+v", s)
			}
			return s.Confirmed.Commit == commit
		})
		if webhook.failedRequests.Load() == 0 {
			t.Error("the webhook has failed no request of an agent")
		}
	})
}

// installAuthorizationWebhook starts a webhook, and restarts all API servers with it.
func (c clusterInUse) installAuthorizationWebhook(ctx context.Context) *authorizationWebhook {
	c.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(c.Switch.IP, "0"))
	if err != nil {
		c.t.Fatal(err)
	}
	webhook := &authorizationWebhook{}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: webhook, ReadHeaderTimeout: time.Minute}}
	server.Start()
	c.t.Cleanup(server.Close)
	for _, m := range c.Nodes {
		c.runOnNode(ctx, m, fmt.Sprintf(installAuthorizers, server.URL))
	}
	for _, m := range c.Nodes {
		c.await(5*time.Minute, m.Name+" uses the webhook", func() bool {
			pods, err := m.ControlPlane(ctx)
			pod := pods["kube-apiserver"]
			return err == nil && node.Ready(&pod) && strings.Contains(fmt.Sprint(pod.Spec.Containers[0].Command), "lenient.yaml")
		})
	}
	if err := c.AwaitWell(ctx); err != nil {
		c.t.Fatal(err)
	}
	return webhook
}

// failAfterRestarts keeps the webhook down until all API servers have been ready for a minute.
func (c clusterInUse) failAfterRestarts(ctx context.Context, webhook *authorizationWebhook) {
	for wait.Sleep(ctx, time.Second) {
		for _, m := range c.Nodes {
			pods, err := m.ControlPlane(ctx)
			if pod := pods["kube-apiserver"]; err == nil && !node.Ready(&pod) {
				webhook.downUntil.Store(time.Now().Add(time.Minute).Unix())
			}
		}
	}
}
