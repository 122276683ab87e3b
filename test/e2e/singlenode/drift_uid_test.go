//go:build e2e

package singlenode

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

const apiServerManifest = "kube-apiserver.yaml"

// Since 1.38, the kubelet stores the spec of each Pod by its UID, and keeps that spec until it has reached its API server
// (pkg/kubelet/allocation, getAllocatedPod and retryPendingAllocations). A bad edit of an API server whose manifest has a
// UID can therefore outlive its file.
func TestDrift_UnderTheSameUID(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "same-uid"}, "deadline: 3m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("perch repairs the edit", func(r *rig) {
		r.start()
		r.breakAPIServerUnderItsUID()
		r.wantPerch(0, []string{"release"})
		r.awaitRepairedAPIServer()
	})
	r.sub("perch repairs the edit under a restarted kubelet, with the steps that it prints", func(r *rig) {
		r.start()
		r.breakAPIServerUnderItsUID()
		r.restartKubelet()
		r.wantPerch(0, []string{"release"})
		var subject []string
		r.until(2*time.Minute, "the repair is refused", func() bool {
			_, output := r.perch("status")
			subject = regexp.MustCompile(`kubelet for content \w+`).FindStringSubmatch(output)
			return subject != nil
		})
		r.edit("perch.yaml", "overlays:\n", "overrides: [{guard: KubeletNotReady, of: "+subject[0]+"}]\noverlays:\n")
		r.pushed("Force the repair")
		r.until(2*time.Minute, "the manifest is written", func() bool { return !strings.Contains(r.manifests()[apiServerManifest], "--no-such-flag") })
		r.restartKubelet()
		r.awaitRepairedAPIServer()
	})
	r.sub("the runbook repairs an edit that was undone by hand", func(r *rig) {
		r.start()
		original := r.breakAPIServerUnderItsUID()
		r.restartKubelet()
		r.writeAPIServerManifest(original)
		r.restartKubelet()
		r.writeAPIServerManifest(uidLine.ReplaceAllString(original, ""))
		r.restartKubelet()
		r.until(5*time.Minute, "the API server is ready during the hold", func() bool { return r.n.APIServerReady(r.Context()) == nil })
		r.wantPerch(0, []string{"release"})
		r.awaitRepairedAPIServer()
	})
}

// breakAPIServerUnderItsUID holds the node, and gives its API server an unknown flag without changing the UID. It returns
// the manifest from before that edit.
func (r *rig) breakAPIServerUnderItsUID() (original string) {
	r.Helper()
	r.allReady()
	const image = "registry.k8s.io/kube-apiserver\n  newTag: "
	from, to := node.KubernetesVersion, node.FormerKubernetes
	if strings.Contains(r.manifests()[apiServerManifest], "kube-apiserver:"+to) {
		from, to = to, from
	}
	r.edit(overlayFile, image+from+"\n", image+to+"\n")
	commit := r.pushed("Update the API server in place")
	r.until(5*time.Minute, "the update is confirmed", func() bool { return r.confirmed(commit) })
	original = r.manifests()[apiServerManifest]
	if !uidLine.MatchString(original) {
		r.Fatalf("the manifest has no UID:\n%s", original)
	}

	r.wantPerch(0, []string{"hold", "--reason", "an experiment"})
	r.writeAPIServerManifest(strings.Replace(original, "    - kube-apiserver\n", "    - kube-apiserver\n    - --no-such-flag\n", 1))
	r.until(4*time.Minute, "the API server exits because of the flag", func() bool {
		if r.hasRejectedAFlag("kube-apiserver") {
			return true
		}
		if r.n.APIServerReady(r.Context()) == nil && r.kubeletHasFlag("kube-apiserver", "--no-such-flag") {
			r.killContainers("kube-apiserver")
		}
		return false
	})
	return original
}

func (r *rig) kubeletHasFlag(pod, flag string) bool {
	pods, err := r.podsNow()
	containers := pods[pod].Spec.Containers
	return err == nil && len(containers) > 0 && slices.Contains(containers[0].Command, flag)
}

// hasRejectedAFlag reports whether a container has exited with the code of a usage error. A killed one has another code.
func (r *rig) hasRejectedAFlag(name string) bool {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	return slices.ContainsFunc(containers, func(c *criv1.Container) bool {
		if c.GetMetadata().GetName() != name || c.GetState() != criv1.ContainerState_CONTAINER_EXITED {
			return false
		}
		status, err := r.n.ContainerStatus(r.Context(), c.GetId())
		return err == nil && status.GetExitCode() == 1 && time.Since(time.Unix(0, status.GetFinishedAt())) < 20*time.Second
	})
}

func (r *rig) writeAPIServerManifest(text string) {
	r.Helper()
	if err := r.n.WriteManifest(apiServerManifest, []byte(text)); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) restartKubelet() {
	r.Helper()
	if err := r.n.RestartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
}

// awaitRepairedAPIServer waits until the API server works without the edit, and perch has no complaint.
func (r *rig) awaitRepairedAPIServer() {
	r.Helper()
	r.until(8*time.Minute, "the API server is ready, and perch is healthy", func() bool {
		code, output := r.perch("status")
		return code == 0 && !strings.Contains(output, "Drift:") && r.n.APIServerReady(r.Context()) == nil
	})
	if manifest := r.manifests()[apiServerManifest]; strings.Contains(manifest, "--no-such-flag") {
		r.Errorf("the edit is still in the manifest:\n%s", manifest)
	}
}
