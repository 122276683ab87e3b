//go:build e2e

package singlenode

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

var replacements = flag.Int("replacements", 20, "how often TestReplacement_Downtime changes a flag in each way")

// TestReplacement_Downtime measures what a changed flag costs a single API server whose kubelet has no Pods API.
func TestReplacement_Downtime(t *testing.T) {
	for name, options := range map[string]node.Options{
		"1.31": {Name: "flag-31", OldestStack: true},
		"1.34": {Name: "flag-34", Kubelet: node.OldKubelet},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, s := startKubeadmStack(t, options)
			r.sub("Adoption", s.testAdoption)
			r.sub("Flags", s.measureReplacements)
		})
	}
}

func (s kubeadmStack) measureReplacements(r *rig) {
	ttl := func(round int) string { return fmt.Sprintf("--event-ttl=%dh", round+1) }
	r.configure("deadline: 3m, soak: 3s, rehearse: false") // A rehearsal causes no downtime, but would slow down the other node.
	r.start()
	r.changes(s.apiServer, "Shorten API server restarts", func() {
		r.addFlag(apiserverFile, "kube-apiserver", "--shutdown-watch-termination-grace-period=2s")
		r.addFlag(apiserverFile, "kube-apiserver", ttl(0))
		// These Pods would exit during the outages, and their growing backoff would only make each round longer.
		r.edit("base/kube-controller-manager.yaml", "--leader-elect=true", "--leader-elect=false")
		r.edit("base/kube-scheduler.yaml", "--leader-elect=true", "--leader-elect=false")
	})
	var withPerch, withRename []time.Duration
	for round := range *replacements {
		withPerch = append(withPerch, r.changes(s.apiServer, "Change a flag", func() { r.edit(apiserverFile, ttl(round), ttl(round+1)) }))
	}
	r.stop()
	for round := *replacements; round < 2**replacements; round++ {
		began := time.Now()
		next := strings.Replace(r.manifests()["kube-apiserver.yaml"], ttl(round), ttl(round+1), 1)
		if err := r.n.WriteManifest("kube-apiserver.yaml", []byte(next)); err != nil {
			r.Fatal(err)
		}
		r.until(time.Minute, "the API server stops", func() bool { return r.n.APIServerReady(r.Context()) != nil })
		r.until(2*time.Minute, "it answers again", func() bool { return r.n.APIServerReady(r.Context()) == nil && s.apiServer.Steady(3*time.Second) })
		from, to := s.apiServer.Gap(began)
		withRename = append(withRename, to.Sub(from))
	}
	r.tl.Add("RESULT a changed flag: with perch %s; with a rename %s", summarizeDowntimes(withPerch), summarizeDowntimes(withRename))
}

func summarizeDowntimes(downtimes []time.Duration) string {
	sorted := slices.Sorted(slices.Values(downtimes))
	median := (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
	return fmt.Sprintf("median %.1f s, worst %.1f s, of %v", median.Seconds(), sorted[len(sorted)-1].Seconds(), downtimes)
}

func TestKeepPods_OutliveTheirKubelet(t *testing.T) {
	t.Parallel()
	r, s := startKubeadmStack(t, node.Options{Name: "keep", Kubelet: node.OldKubelet})
	r.sub("Adoption", s.testAdoption)
	r.sub("NewKubelet", (*rig).upgradeKubeletWithKeptPods)
	r.sub("Edit", func(r *rig) {
		const file = "kube-scheduler.yaml"
		r.start()
		r.runQuietly("hold")
		pinned := r.manifests()[file]
		if err := r.n.WriteManifest(file, []byte(strings.Replace(pinned, "--leader-elect=true", "--leader-elect=false", 1))); err != nil {
			r.Fatal(err)
		}
		r.until(time.Minute, "perch status warns", func() bool {
			_, output := r.perch("status")
			return strings.Contains(output, "the kubelet may ignore the edit")
		})
		if err := r.n.WriteManifest(file, []byte(pinned)); err != nil {
			r.Fatal(err)
		}
		r.runQuietly("release")
	})
	r.sub("Reboot", func(r *rig) {
		r.start()
		r.runQuietly("hold", "--slot", "--timeout=3m")
		r.kill()
		if err := errors.Join(r.n.PowerOff(r.Context()), r.n.PowerOn(r.Context())); err != nil {
			r.Fatal(err)
		}
		r.start()
		r.runQuietly("release", "--wait", "--timeout=5m")
		r.allReady()
	})
	r.sub("Restart", func(r *rig) {
		r.start()
		before := r.pods()["kube-scheduler"].UID
		r.runQuietly("restart", "--pod", "kube-scheduler")
		r.until(3*time.Minute, "a new Pod runs", func() bool {
			pod := r.pods()["kube-scheduler"]
			return pod.UID != before && node.Ready(&pod)
		})
	})
}

func (r *rig) upgradeKubeletWithKeptPods() {
	before := r.listRunningContainers()
	r.start()
	for range 2 {
		r.runQuietly("hold", "--slot", "--keep-pods", "--timeout=3m")
	}
	if err := r.n.UpgradeKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.runQuietly("release", "--wait", "--timeout=5m")
	polls := r.git.requests.Load()
	r.until(3*time.Minute, "five more polls", func() bool { return r.git.requests.Load() >= polls+5 })
	if after := r.listRunningContainers(); len(after) == 0 || !maps.Equal(before, after) {
		r.Errorf("got the containers %v, want %v", after, before)
	}
	for name, pod := range r.pods() {
		r.until(3*time.Minute, name+" has a mirror Pod", func() bool { return r.mirrored(name) == pod.Spec.Containers[0].Image })
	}
}

// runQuietly runs a command that must succeed without a warning.
func (r *rig) runQuietly(args ...string) {
	r.Helper()
	if code, output := r.perch(args...); code != 0 || strings.Contains(output, "warning") {
		r.Fatalf("perch %s exited with %d:\n%s", args, code, output)
	}
}

// listRunningContainers returns their names by ID.
func (r *rig) listRunningContainers() map[string]string {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	running := map[string]string{}
	for _, container := range containers {
		if container.State == runtimeapi.ContainerState_CONTAINER_RUNNING {
			running[container.Id] = container.Metadata.Name
		}
	}
	return running
}
