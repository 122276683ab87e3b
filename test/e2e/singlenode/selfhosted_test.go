//go:build e2e

package singlenode

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// The round trip: a control plane of static Pods becomes one of regular Pods. After a power cut its stand-ins bring the API back, and make way.
func TestASelfHostedControlPlane(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "self-1"}, "deadline: 3m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.roundTrip()
}

// The kubelet of before, which shows its Pods to a client with a certificate alone.
func TestASelfHostedControlPlaneOfAnOlderKubelet(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "self-old", Kubelet: node.OldKubelet}, "deadline: 3m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.apiServerAnswers()
	if err := r.n.GrantKubeletClient(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.roundTrip()
}

func (r *rig) roundTrip() {
	r.sub("SharedPorts", (*rig).sharesPorts)
	r.sub("FromStaticToNormal", (*rig).hostsItself)
	r.sub("PowerCut", (*rig).comesBackByStandIns)
	r.sub("FromNormalToStatic", (*rig).hostsItselfNoMore)
}

// selfHosted has the node run the example fleet with these components of examples/self-hosted.
func (r *rig) selfHosted(subject string, components ...string) string {
	r.Helper()
	r.put("overlays/self-hosted/kustomization.yaml", "resources: [../control-plane]\ncomponents: ["+strings.Join(components, ", ")+"]\n")
	if err := fleet.Adapt(r.n, r.git.Dir, "self-hosted"); err != nil {
		r.Fatal(err)
	}
	return r.pushed(subject)
}

const (
	portsComponent    = "../../components/self-hosted/ports"
	standInsComponent = "../../components/self-hosted/stand-ins"
)

func (r *rig) sharesPorts() {
	if err := os.CopyFS(filepath.Join(r.git.Dir, "components/self-hosted"), os.DirFS("../../../examples/self-hosted")); err != nil {
		r.Fatal(err)
	}
	r.start()
	commit := r.selfHosted("two of a kind may run side by side", portsComponent)
	r.until(6*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
}

func (r *rig) hostsItself() {
	r.start()
	commit := r.selfHosted("the control plane hosts itself", portsComponent, standInsComponent)
	r.until(time.Minute, "the commit waits for the regular Pods", func() bool { return r.waits() == "standIn" })
	r.createDaemonSets()
	r.until(6*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	r.onlyStatic(time.Minute, "etcd.yaml", "app.yaml")
	r.apiServerAnswers()
}

// createDaemonSets does what kubectl apply does with those of the example, which get what this node needs.
func (r *rig) createDaemonSets() {
	r.Helper()
	text, err := os.ReadFile("../../../examples/self-hosted/daemonsets.yaml")
	if err != nil {
		r.Fatal(err)
	}
	for _, document := range bytes.Split(text, []byte("\n---\n")) {
		var set map[string]any
		if err := yaml.Unmarshal(document, &set); err != nil {
			r.Fatal(err)
		}
		outer, _ := set["spec"].(map[string]any)
		template, err := yaml.Marshal(outer["template"])
		if err != nil {
			r.Fatal(err)
		}
		fit, err := fleet.Fit(r.n, template)
		if err != nil {
			r.Fatal(err)
		}
		var pod map[string]any
		if err := yaml.Unmarshal(fit, &pod); err != nil {
			r.Fatal(err)
		}
		spec, _ := pod["spec"].(map[string]any)
		delete(spec, "nodeSelector") // kubeadm labels the Node, and here nobody does
		outer["template"] = pod
		var failed error
		r.until(2*time.Minute, "the API server takes a DaemonSet", func() bool {
			failed = r.n.APICreate(r.Context(), "/apis/apps/v1/namespaces/kube-system/daemonsets", set)
			return failed == nil
		})
	}
}

// onlyStatic waits until these manifests are in place, and no others.
func (r *rig) onlyStatic(limit time.Duration, files ...string) {
	r.Helper()
	slices.Sort(files)
	r.until(limit, fmt.Sprintf("only %s are static", files), func() bool { return slices.Equal(slices.Sorted(maps.Keys(r.manifests())), files) })
}

// Nothing but etcd starts by itself after this: each kubelet waits for the API server, which is a Pod of the API.
func (r *rig) comesBackByStandIns() {
	r.git.away.Store(true)
	cut := time.Now()
	r.reboot()
	answers := func() bool {
		ctx, cancel := context.WithTimeout(r.Context(), 3*time.Second)
		defer cancel()
		return r.n.APIServerReady(ctx) == nil
	}
	r.until(5*time.Minute, "the stand-ins bring the API back", answers)
	r.tl.Add("test   the API server answers %s after the power cut", time.Since(cut).Round(time.Second))
	r.onlyStatic(6*time.Minute, "etcd.yaml", "app.yaml")
	r.tl.Add("test   the regular Pods have taken over %s after the power cut", time.Since(cut).Round(time.Second))
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		if _, standsIn := r.manifests()["kube-apiserver.yaml"]; standsIn {
			r.Fatal("a stand-in has come back beside the regular Pod")
		}
	}
	r.apiServerAnswers()
	r.git.away.Store(false)
}

func (r *rig) hostsItselfNoMore() {
	r.start()
	commit := r.selfHosted("static Pods again", portsComponent)
	r.until(6*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		if err := r.n.APIDelete(r.Context(), "/apis/apps/v1/namespaces/kube-system/daemonsets/"+name); err != nil {
			r.Fatal(err)
		}
	}
	r.until(2*time.Minute, "no regular Pod is left", func() bool {
		var pods corev1.PodList
		return r.n.APIGet(r.Context(), podsPath+"?labelSelector=k8s-app", &pods) == nil && len(pods.Items) == 0
	})
	r.onlyStatic(time.Minute, "app.yaml", "etcd.yaml", "kube-apiserver.yaml", "kube-controller-manager.yaml", "kube-scheduler.yaml")
	r.apiServerAnswers()
}
