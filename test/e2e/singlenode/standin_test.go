//go:build e2e

package singlenode

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A server that is a static Pod first, then a normal one with a stand-in, and static again. Both listen at one port, so they exclude each other.
func TestAStandIn(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "standin-1"}, "deadline: 2m, soak: 3s")
	s := served{port: r.freePort()}
	r.tl.FollowProbe("the server", s.answers)
	r.put(appFile, s.manifest(""))
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("FromStaticToNormal", s.becomesNormal)
	r.sub("MadeFromTheNormalPod", s.isMadeFromTheNormalPod)
	r.sub("PowerCutWithoutAPIServerAndGit", s.standsInAfterAPowerCut)
	r.sub("KubeletRestartedWithoutAPIServer", s.standsInOnlyOnceNothingRuns)
	r.sub("FromNormalToStatic", s.becomesStatic)
}

// The kubelet of before, which shows its Pods to a client with a certificate alone.
func TestAStandInOfAnOlderKubelet(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "standin-old", Kubelet: node.OldKubelet}, "deadline: 2m, soak: 3s")
	s := served{port: r.freePort()}
	r.tl.FollowProbe("the server", s.answers)
	r.put(appFile, s.manifest(""))
	r.sub("Bootstrap", (*rig).bootstrap)
	r.apiServerAnswers()
	if err := r.n.GrantKubeletClient(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.sub("FromStaticToNormal", s.becomesNormal)
	r.sub("MadeFromTheNormalPod", s.isMadeFromTheNormalPod)
	r.sub("PowerCutWithoutAPIServerAndGit", s.standsInAfterAPowerCut)
	r.sub("FromNormalToStatic", s.becomesStatic)
}

// How often the power is cut, and for how long no API server answers after that beside what a stand-in needs.
var (
	outages = flag.Int("outages", 2, "cut the power so often in TestAStandInThroughOutages")
	outage  = flag.Duration("outage", time.Minute, "leave the API server away for so long each time")
)

func TestAStandInThroughOutages(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "outages-1"}, "deadline: 2m, soak: 3s")
	s := served{port: r.freePort(), away: *outage}
	r.tl.FollowProbe("the server", s.answers)
	r.put(appFile, s.manifest(""))
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("FromStaticToNormal", s.becomesNormal)
	longest := r.sideBySide("app", "normal")
	for i := range *outages {
		r.sub(fmt.Sprint("Outage", i+1), s.standsInAfterAPowerCut)
	}
	const some = 15 * time.Second
	if both := longest(); both > some {
		t.Errorf("two Pods that exclude each other have run side by side for %s", both)
	} else {
		r.tl.Add("test   the two Pods have run side by side for %s at most", both)
	}
}

// sideBySide watches two containers. The returned func says for how long both have run at most.
func (r *rig) sideBySide(one, other string) func() time.Duration {
	ctx, cancel := context.WithCancel(r.Context())
	ended := make(chan time.Duration)
	go func() {
		var longest time.Duration
		since := time.Now()
		for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			containers, _ := r.n.Containers(ctx) // while the machine is off there is nobody to ask
			runs := map[string]bool{}
			for _, c := range containers {
				runs[c.GetMetadata().GetName()] = runs[c.GetMetadata().GetName()] || c.State == criv1.ContainerState_CONTAINER_RUNNING
			}
			if !runs[one] || !runs[other] {
				since = time.Now()
			}
			longest = max(longest, time.Since(since).Round(time.Second))
		}
		ended <- longest
	}()
	return func() time.Duration { cancel(); return <-ended }
}

// served is what the node serves, by whichever Pod.
type served struct {
	port int
	away time.Duration // for which the API server stays away once the stand-in serves
}

const podsPath = "/api/v1/namespaces/kube-system/pods"

// manifest is that of the static Pod, with more lines of metadata.
func (s served) manifest(metadata string) string {
	return strings.NewReplacer(`annotations: {perch/wave: "30"}`, "labels: {app: served}"+metadata, "  hostNetwork: true\n",
		"  hostNetwork: true\n  priorityClassName: system-node-critical\n  priority: 2000001000\n").Replace(appPod("served", 30, s.port))
}

// create has the API server make the regular Pod, as a DaemonSet would.
func (s served) create(r *rig) {
	r.Helper()
	probe := &corev1.Probe{PeriodSeconds: 1, ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Host: "127.0.0.1", Path: "/readyz", Port: intstr.FromInt(s.port)}}}
	pod := corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Name: "served-x7k2p", Namespace: "kube-system", Labels: map[string]string{"app": "served"}},
		Spec: corev1.PodSpec{
			NodeName: r.n.Name, HostNetwork: true, AutomountServiceAccountToken: new(false), TerminationGracePeriodSeconds: new(int64(5)),
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			Volumes:     []corev1.Volume{{Name: "config", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: "served"}}}}},
			Containers: []corev1.Container{{Name: "normal", Image: "perch.test/app:1", ImagePullPolicy: corev1.PullIfNotPresent,
				Command: []string{"app", fmt.Sprintf("--listen=127.0.0.1:%d", s.port)}, ReadinessProbe: probe, VolumeMounts: []corev1.VolumeMount{{Name: "config", MountPath: "/config"}}}},
		},
	}
	config := corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Name: "served", Namespace: "kube-system"},
		Data: map[string]string{"zone": "cluster.local\n"}}
	if err := r.n.APICreate(r.Context(), "/api/v1/namespaces/kube-system/configmaps", config); err != nil {
		r.Fatal(err)
	}
	refused := ""
	r.until(2*time.Minute, "the API server takes the regular Pod", func() bool { // once there is the service account that Pods have by default
		err := r.n.APICreate(r.Context(), podsPath, pod)
		if err != nil && err.Error() != refused {
			refused = err.Error()
			r.tl.Add("test   %s", refused)
		}
		return err == nil
	})
}

func (s served) answers(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/readyz", s.port), nil)
	if err != nil {
		return err
	}
	response, err := (&http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// isServedBy waits until the server answers, and its manifest is in place or not.
func (s served) isServedBy(r *rig, static bool, limit time.Duration, what string) {
	r.Helper()
	r.until(limit, what, func() bool {
		_, inPlace := r.manifests()["served.yaml"]
		return inPlace == static && s.answers(r.Context()) == nil
	})
}

// waits is what the target waits for, as status says it.
func (r *rig) waits() string {
	r.Helper()
	var now struct{ Waits struct{ For string } }
	data, err := r.fromTheAgent()
	if err != nil || json.Unmarshal(data, &now) != nil {
		return ""
	}
	return now.Waits.For
}

func (s served) becomesNormal(r *rig) {
	before := r.manifests()["served.yaml"]
	r.start()
	r.put(appFile, s.manifest(", annotations: {perch/stands-in-for: app=served}"))
	commit := r.pushed("the server is a regular Pod from now on, with a stand-in")
	r.until(time.Minute, "the commit waits for the regular Pod", func() bool { return r.waits() == "standIn" })
	if r.manifests()["served.yaml"] != before || s.answers(r.Context()) != nil {
		r.Error("something has happened before the regular Pod was there")
	}
	s.create(r)
	r.until(3*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	s.isServedBy(r, false, 3*time.Minute, "the regular Pod serves")
}

// The kubelet knows all that a stand-in needs.
func (s served) isMadeFromTheNormalPod(r *rig) {
	clone := filepath.Join(r.TempDir(), "clone")
	testutil.Run(r, "git", "clone", "-q", r.git.Dir, clone).Want(0)
	if code, out := r.perch("init", "--pod", "kube-system/served-x7k2p", "--into", clone); code != 0 {
		r.Fatalf("perch init ends with %d: %s", code, out)
	}
	if zone, err := os.ReadFile(filepath.Join(clone, "standins/served-x7k2p/served/zone")); string(zone) != "cluster.local\n" {
		r.Errorf("the ConfigMap says %q, %v", zone, err)
	}
	if _, out := r.perch("init", "--pod", "kube-system/"+r.n.Name, "--into", clone); !strings.Contains(out, "is not running on this node") {
		r.Errorf("of a Pod that does not run: %s", out)
	}
}

// The kubelet starts no regular Pod after this, and neither Git nor the API server answers.
func (s served) standsInAfterAPowerCut(r *rig) {
	back := r.loseAPIServer()
	r.reboot()
	s.isServedBy(r, true, 4*time.Minute, "the stand-in serves")
	time.Sleep(s.away)
	back()
	r.apiServerIsBack()
	r.git.away.Store(false)
	r.until(5*time.Minute, "the stand-in has made way", func() bool { _, inPlace := r.manifests()["served.yaml"]; return !inPlace })
	s.isServedBy(r, false, time.Minute, "the regular Pod serves again") // after a crash or two, since the port was taken
}

// What runs goes on after a restart of the kubelet, but nobody starts it again.
func (s served) standsInOnlyOnceNothingRuns(r *rig) {
	r.start()
	back := r.loseAPIServer()
	if err := r.n.RestartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	for end := time.Now().Add(100 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		if _, inPlace := r.manifests()["served.yaml"]; inPlace {
			r.Fatal("the stand-in was started beside the regular Pod")
		}
	}
	r.killContainers("normal")
	s.isServedBy(r, true, 3*time.Minute, "the stand-in serves once the regular Pod has crashed")
	back()
	r.apiServerIsBack()
	s.isServedBy(r, false, 5*time.Minute, "the regular Pod serves again")
}

func (s served) becomesStatic(r *rig) {
	r.start()
	r.put(appFile, s.manifest(""))
	commit := r.pushed("the server is a static Pod again")
	r.until(time.Minute, "the commit waits until the regular Pod is gone", func() bool { return r.waits() == "standIn" })
	if err := r.n.APIDelete(r.Context(), podsPath+"/served-x7k2p"); err != nil {
		r.Fatal(err)
	}
	r.until(3*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	s.isServedBy(r, true, time.Minute, "the static Pod serves")
}
