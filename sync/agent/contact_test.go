package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// distantFleet is a cluster that grants no rollout slot.
type distantFleet struct {
	others
	isReachable bool
}

func (f *distantFleet) IsReachable(context.Context) bool { return f.isReachable }

// newWorker is a worker that has installed its first commit, and has not reached its cluster.
type newWorker struct {
	*site
	fleet   distantFleet
	kubelet observedNode
}

func startNewWorker(t *testing.T) *newWorker {
	w := &newWorker{site: newSite(t)}
	w.fleet.answer = waitFor(time.Hour)
	w.fleet.again = func() time.Duration { return time.Hour }
	w.forAgent.Fleet = &w.fleet
	w.forAgent.Node = &w.kubelet
	w.restart()
	w.pushProgram("proxy")
	w.sync(lifecycle.Confirmed)
	return w
}

func (w *newWorker) restart() {
	w.forAgent.Rollout = rollout.New(w.forRollout, rollout.Settings{UsesSlots: true})
	w.Agent = w.newProcess()
}

func formatProgramPod(program string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {containers: [{name: %[1]s, image: %[1]s, command: [%[1]s]}]}\n", program)
}

func (w *newWorker) pushProgram(program string) {
	w.put("pods/kustomization.yaml", "resources: [app.yaml]\n")
	w.put("pods/app.yaml", formatProgramPod(program))
	w.push(program)
}

func (w *newWorker) disableHealthChecks() {
	w.forAgent.Node = agent.Unobserved
	w.restart()
}

func TestAgent_SkipsSlotsOnlyOnANewWorker(t *testing.T) {
	for name, test := range map[string]struct {
		event func(*newWorker)
		want  lifecycle.Outcome
	}{
		"a new worker gets its fix":         {(*newWorker).restart, lifecycle.Confirmed},
		"so does one without health checks": {(*newWorker).disableHealthChecks, lifecycle.Confirmed},
		"the cluster answers the agent":     {func(w *newWorker) { w.fleet.isReachable = true }, lifecycle.Held},
		"the kubelet has joined":            {func(w *newWorker) { w.kubelet.hasJoined = true }, lifecycle.Held},
		"the commit adds an API server":     {func(w *newWorker) { w.pushProgram("kube-apiserver") }, lifecycle.Held},
		"the kubelet had joined before a restart": {func(w *newWorker) {
			w.kubelet.hasJoined = true
			w.sync(lifecycle.Held)
			w.kubelet.hasJoined = false
			w.restart()
		}, lifecycle.Held},
		"the agent has published its status": {func(w *newWorker) {
			w.fleet.again = func() time.Duration { return 0 }
			w.sync(lifecycle.Confirmed)
			w.pushProgram("later-proxy")
		}, lifecycle.Held},
		"another tool has added etcd": {func(w *newWorker) {
			if err := os.WriteFile(filepath.Join(w.dir, "etcd.yaml"), []byte(formatProgramPod("etcd")), 0o600); err != nil {
				w.t.Fatal(err)
			}
		}, lifecycle.Held},
		"the kubelet's server answers an agent without health checks": {func(w *newWorker) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			w.t.Cleanup(server.Close)
			w.KubeletKubeconfig = filepath.Join(w.t.TempDir(), "kubelet.conf")
			data, err := kubeconfig.Encode(kubeconfig.Cluster{Server: server.URL, InsecureSkipTLSVerify: true}, kubeconfig.User{})
			if err := errors.Join(err, os.WriteFile(w.KubeletKubeconfig, data, 0o600)); err != nil {
				w.t.Fatal(err)
			}
			w.disableHealthChecks()
		}, lifecycle.Held},
	} {
		t.Run(name, func(t *testing.T) {
			w := startNewWorker(t)
			w.pushProgram("fixed-proxy")
			test.event(w)
			w.sync(test.want)
			if wait := w.Status().Wait; wait != nil && wait.Check != lifecycle.CheckSlot {
				t.Errorf("the worker waits for %+v, want a slot", wait)
			}
		})
	}
}
