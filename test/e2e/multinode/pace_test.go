//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestPace_OfGoodCommits shows where the time of a rollout goes, with the default soak. Its log has the state of each
// container, followed by the agents' logs.
func TestPace_OfGoodCommits(t *testing.T) {
	t.Run("kubeadm", func(t *testing.T) { measurePace(t, kubeadmSettings) })
	t.Run("graceful", func(t *testing.T) { measurePace(t, localEtcdSettings) })
}

func measurePace(t *testing.T, s settings) {
	const command = "    - kube-apiserver\n"
	ctx := limit(t, 25*time.Minute)
	options := cluster.Options{KubeadmProbes: true}
	if s == kubeadmSettings {
		options.EditManifest = func(_ *cluster.Member, _, manifest string) string {
			return strings.Replace(manifest, command, command+"    - --shutdown-watch-termination-grace-period=2s\n", 1)
		}
	}
	w := newImportedWorldWith(ctx, t, s, options)
	w.health = "deadline: 5m"
	w.adoptWithSlots(ctx, "")
	defer w.logContainers(ctx)()
	rollOut := func(subject string) {
		started := time.Now()
		w.commit = w.git.CommitAll(subject)
		w.awaitAll(w.commit, 10*time.Minute)
		w.Say("%q took %.0f s", subject, time.Since(started).Seconds())
	}

	w.git.Repo.Edit("base/kube-apiserver.yaml", command, command+"    - --min-request-timeout=1799\n")
	rollOut("Add a flag to the API server")

	for _, component := range cluster.Components[1:] {
		w.git.Repo.Edit("base/"+component+".yaml", node.FormerKubernetes, node.KubernetesVersion)
	}
	rollOut("Upgrade to a patch release")
	t.Log(w.logs())
}

// logContainers logs each change of a control-plane container's state, until the returned function is called.
func (w *world) logContainers(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	for _, m := range w.Nodes {
		states := map[string]string{}
		record := func(name, state string) {
			if states[name] != state {
				states[name] = state
				w.Say("%s %s %s: %s", time.Now().Format(time.TimeOnly), m.Name, name, state)
			}
		}
		group.Go(func() {
			for wait.Sleep(ctx, time.Second) {
				record("/readyz", fmt.Sprint(m.APIServerReady(ctx) == nil))
				pods, _ := m.ControlPlane(ctx) // The next round tries again.
				for name, pod := range pods {
					for _, c := range pod.Status.ContainerStatuses {
						record(name, fmt.Sprintf("running=%t ready=%t restarts=%d", c.State.Running != nil, c.Ready, c.RestartCount))
					}
				}
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}
