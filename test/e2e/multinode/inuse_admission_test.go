//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// addProxy gives the API servers a proxy at which nothing listens. Only the nodes' subnet is exempt from it.
const addProxy = `sed -i 's|^    image: .*|&\n    env: [{name: HTTPS_PROXY, value: "http://127.0.0.1:3128"}, {name: NO_PROXY, value: %s/24}]|' base/kube-apiserver.yaml`

func TestInUse_KeepsAdmittingPods(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	c := newClusterInUse(ctx, t, nil)

	c.run("a proxy is rolled back", func(t *testing.T) {
		stop := c.measureAdmissionOutage(ctx)
		defer stop()
		c.measureOutage(ctx, "a proxy without NO_PROXY, and its revert", func() {
			commit := c.push(ctx, "Use the proxy", fmt.Sprintf(addProxy, c.Switch.Address(0)))
			m := c.awaitRollback(ctx, commit, "the API server no longer admits Pods, and that of another node does")
			if status := c.readStatus(ctx, m); len(status.Deferred) != 1 || c.countNodesRunning(ctx, commit) > 0 {
				t.Errorf("%s backs off from %v, want the commit, which no node may run", m.Name, status.Deferred)
			}
			c.revert(ctx, commit)
		})
		for _, m := range c.Nodes {
			if err := c.CheckAdmission(ctx, m); err != nil {
				t.Errorf("after the revert, %s admits no Pod: %v", m.Name, err)
			}
		}
	})
	c.run("a revert passes a webhook for Nodes and Leases", func(t *testing.T) {
		if err := c.ExtendWebhookToAgents(ctx); err != nil {
			t.Fatal(err)
		}
		// With --alone, nothing checks admission, so the node keeps an API server through which it cannot write.
		c.runOnLaptop(ctx, "fleet", "perch fleet pause --reason 'try one node'")
		commit := c.push(ctx, "Use another proxy", fmt.Sprintf(strings.Replace(addProxy, "3128", "3129", 1), c.Switch.Address(0)))
		c.runOnNode(ctx, c.Nodes[0], "perch sync --alone --wait")
		if err := c.CheckAdmission(ctx, c.Nodes[0]); err == nil {
			t.Fatal("the API server with the proxy reaches the webhook")
		}
		revert := c.push(ctx, "Revert", "git revert -n "+commit)
		// The load balancer also leads to that API server, so an operator's write may have to be repeated.
		c.runOnLaptop(ctx, "fleet", "for try in $(seq 30); do perch fleet resume && exit; done; false")
		c.awaitCommit(ctx, revert, rolloutTimeout)
	})
	c.run("a rollback shows why the program exited", func(t *testing.T) {
		commit := c.push(ctx, "Use the port of kube-proxy",
			`sed -i 's/--secure-port=10259/--secure-port=10256/; s/10259/10256/' base/kube-scheduler.yaml`)
		m := c.awaitRollback(ctx, commit, "kube-scheduler")
		_, excerpt, _ := strings.Cut(manual.Blocks(t, "README.md", "When something goes wrong", "console")[1], "\nOutput:")
		excerpt, _, _ = strings.Cut(excerpt, "\n")
		c.runOnNode(ctx, m, "perch status | cat || true", "\nOutput:"+excerpt+"\n")
		var published corev1.Node
		if err := c.Do(ctx, http.MethodGet, "/api/v1/nodes/"+m.Name, nil, &published); err != nil {
			t.Fatal(err)
		}
		if text := fmt.Sprint(published.Annotations) + c.readAgentLog(m); strings.Contains(text, "address already in use") {
			t.Errorf("the output is in the annotations or in the log:\n%s", text)
		}
		c.revert(ctx, commit)
	})
	c.checkServiceWasReachable()
}

// measureAdmissionOutage asks each API server every second. The returned function prints for how long one has failed to call
// the webhook.
func (c clusterInUse) measureAdmissionOutage(ctx context.Context) (stop func()) {
	var first, last time.Time
	stopAsking := wait.Go(ctx, func(ctx context.Context) {
		for wait.Sleep(ctx, time.Second) {
			for _, m := range c.Nodes {
				if err := c.CheckAdmission(ctx, m); err != nil && strings.Contains(err.Error(), cluster.WebhookName) {
					if last = time.Now(); first.IsZero() {
						first = last
					}
				}
			}
		}
	})
	return func() {
		stopAsking()
		c.Say("OUTAGE of admission on one API server: %.0f s", last.Sub(first).Seconds())
	}
}

// addressHolder stands for kube-vip, which the suites cannot get. It is followed by the probes from the manual.
const addressHolder = `apiVersion: v1
kind: Pod
metadata: {name: address-holder, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: holder
    image: ` + node.App1 + "\n"

func TestInUse_TakesCommitsWithoutItsWebhook(t *testing.T) {
	holder := addressHolder
	for line := range strings.Lines(manual.Blocks(t, "docs/upgrade.md", "kube-vip", "yaml")[0]) {
		holder += "    " + line
	}
	ctx := limit(t, 20*time.Minute)
	c := newClusterInUse(ctx, t, map[string]string{"address-holder.yaml": holder})
	setBackend := func(isRunning bool) {
		if err := c.SetWebhookBackend(ctx, isRunning); err != nil {
			c.t.Fatal(err)
		}
	}
	const addFlag = `sed -i 's/^    - kube-apiserver$/&\n    - %s/' base/kube-apiserver.yaml`

	c.run("the backend is down", func(*testing.T) {
		setBackend(false)
		flags := `--shutdown-delay-duration=3s\n    - --shutdown-watch-termination-grace-period=2s`
		c.awaitCommit(ctx, c.push(ctx, "Shut down gracefully", fmt.Sprintf(addFlag, flags)), rolloutTimeout)
		setBackend(true)
	})
	c.run("the backend is killed during a change", func(*testing.T) {
		commit := c.push(ctx, "Turn profiling off", fmt.Sprintf(addFlag, "--profiling=false"))
		first := c.awaitStatus(ctx, "a node has begun", func(s nodeStatus) bool { return s.InFlight != nil })
		setBackend(false)
		c.awaitCommit(ctx, commit, rolloutTimeout)
		c.runOnNode(ctx, first, "perch status | cat", "was confirmed although admission failed on its API server")
		setBackend(true)
	})
	c.run("the backend is killed during the soak", func(*testing.T) {
		commit := c.push(ctx, "Keep Events longer", fmt.Sprintf(addFlag, "--event-ttl=2h"))
		first := c.awaitStatus(ctx, "a node has begun", func(s nodeStatus) bool { return s.InFlight != nil })
		c.await(3*time.Minute, "the new API server is ready", func() bool {
			pods, err := first.ControlPlane(ctx)
			server := pods["kube-apiserver"]
			return err == nil && node.Ready(&server) && slices.Contains(server.Spec.Containers[0].Command, "--event-ttl=2h")
		})
		setBackend(false)
		c.awaitCommit(ctx, commit, rolloutTimeout)
	})
	c.run("the probes for kube-vip have blamed no commit", func(t *testing.T) {
		for _, m := range c.Nodes {
			c.checkHolderHasRestarted(ctx, t, m)
			hasWarned := strings.Contains(c.readAgentLog(m), `"kind":"pod"`)
			if status := c.readStatus(ctx, m); len(status.Rejected)+len(status.Deferred) > 0 || hasWarned {
				t.Errorf("%s has rolled back a commit, or has reported a failing Pod: %+v", m.Name, status)
			}
		}
		c.runOnLaptop(ctx, "fleet", "perch fleet wait --timeout 2m")
	})
	c.checkServiceWasReachable()
}

func (c clusterInUse) checkHolderHasRestarted(ctx context.Context, t *testing.T, m *cluster.Member) {
	t.Helper()
	pod, err := m.WaitForPod(ctx, func(pod *corev1.Pod) bool {
		return pod.Name == "address-holder-"+m.Name && len(pod.Status.ContainerStatuses) > 0
	})
	if err != nil {
		t.Fatal(err)
	}
	restarts := pod.Status.ContainerStatuses[0].RestartCount
	c.Say("the probes have restarted the Pod on %s %d times", m.Name, restarts)
	if restarts < 3 {
		t.Errorf("the probes have restarted the Pod on %s %d times, want once in each of three rollouts", m.Name, restarts)
	}
}
