//go:build e2e

package singlenode

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Pods that take over what others hold: the kubelet refuses one whose host port is taken, for good.
func TestPodsThatMove(t *testing.T) {
	t.Parallel()
	r := newRig(t, node.Options{Name: "moves", Standalone: true})
	r.tl.FollowPods(r.n)
	refused := followRefusals(r)
	var ports [2]int
	for i := range ports {
		port, err := node.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		ports[i] = port
	}
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeNames: [moves]\n")
	move := func(name string, may []string, pods ...listener) {
		r.sub(name, func(r *rig) {
			r.moveTo(name, pods)
			if got := refused(); !slices.Equal(got, may) {
				r.Errorf("the kubelet has refused %v so far, want %v", got, may)
			}
		})
	}
	move("Begin", nil, listener{"web", 10, ports[0]}, listener{"store", 20, ports[1]})
	move("TakeOver", nil, listener{"front", 10, ports[0]}, listener{"store", 20, ports[1]})
	move("Swap", nil, listener{"front", 10, ports[1]}, listener{"store", 20, ports[0]})
	move("Rename", nil, listener{"edge", 10, ports[1]}, listener{"store", 20, ports[0]})
	move("Alone", nil, listener{"edge", 10, ports[1]})
	move("RenameAlone", []string{"last"}, listener{"last", 10, ports[1]})
}

// listener is a Pod that says its name on a port of the node.
type listener struct {
	name       string
	wave, port int
}

func (l listener) manifest() string {
	return strings.Replace(appPod(l.name, l.wave, l.port), "    readinessProbe:", fmt.Sprintf(
		"    env: [{name: VERSION, value: %s}]\n    ports: [{containerPort: %d}]\n    readinessProbe:", l.name, l.port), 1)
}

// moveTo pushes a set of Pods, and expects the node to run it, and nothing else, after one sync.
func (r *rig) moveTo(subject string, pods []listener) {
	r.Helper()
	var resources []string
	for _, pod := range pods {
		resources = append(resources, pod.name+".yaml")
		r.put("node/"+pod.name+".yaml", pod.manifest())
	}
	r.put("node/kustomization.yaml", fmt.Sprintf("resources: [%s]\n", strings.Join(resources, ", ")))
	commit := r.git.CommitAll(subject)
	if code, said := r.once(); code != 0 || !r.confirmed(commit) {
		r.Fatalf("exit code %d, want 0: %s", code, said)
	}
	running := r.pods()
	if files := r.manifests(); len(running) != len(pods) || len(files) != len(pods) {
		r.Errorf("%d Pods of %d files, want %d", len(running), len(files), len(pods))
	}
	for _, pod := range pods {
		found := running[pod.name]
		if !node.Ready(&found) {
			r.Errorf("Pod %s is %s", pod.name, found.Status.Phase)
		}
		if name, err := nameAt(r.Context(), pod.port); err != nil || name != pod.name {
			r.Errorf("on the port of %s answers %q (%v)", pod.name, name, err)
		}
	}
}

func nameAt(ctx context.Context, port int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/version", port), nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	name, err := io.ReadAll(response.Body)
	return strings.TrimSpace(string(name)), err
}

// followRefusals collects which Pods the kubelet says have failed, with the reason if that was not an early addition.
func followRefusals(r *rig) func() []string {
	var mu sync.Mutex
	var names []string
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan struct{})
	r.Cleanup(func() { cancel(); <-done })
	note := func(event node.PodEvent) {
		pod := event.Pod
		if pod.Status.Phase != corev1.PodFailed {
			return
		}
		name := strings.TrimSuffix(pod.Name, "-"+r.n.Name)
		if pod.Annotations["perch/attempt"] != "0" {
			name += ": " + pod.Status.Message
		}
		mu.Lock()
		defer mu.Unlock()
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			r.n.WatchPods(ctx, note) //nolint:errcheck // it ends with an error either way, and begins again
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(names)
	}
}
