//go:build e2e

package singlenode

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Another image goes in place: the Pod stays, and its server is away for seconds. No other test runs beside this one, which measures that.
func TestAnotherImageGoesInPlace(t *testing.T) { updatesInPlace(t, "in-place", node.NewestKubelet) }

func TestAnotherImageGoesInPlaceOfAnOlderKubelet(t *testing.T) {
	updatesInPlace(t, "old-place", node.OldKubelet)
}

// An etcd without other members may end within a second, as the example says.
func TestAnotherImageGoesInPlaceOfAnEtcdAlone(t *testing.T) {
	r := controlPlane(t, node.Options{Name: "etcd-alone"}, "deadline: 2m, soak: 3s")
	r.edit("base/etcd.yaml", "  # terminationGracePeriodSeconds: 1\n", "  terminationGracePeriodSeconds: 1\n")
	etcd, _ := r.withFormerEtcd()
	r.sub("Etcd", func(r *rig) { r.goesToEtcd37("etcd alone, another image", etcd) })
}

func updatesInPlace(t *testing.T, name, kubelet string) {
	r := controlPlane(t, node.Options{Name: name, Kubelet: kubelet}, "deadline: 2m, soak: 3s")
	etcd, api := r.withFormerEtcd()
	if kubelet == node.OldKubelet {
		r.sub("Grant", func(r *rig) {
			if err := r.n.GrantKubeletClient(r.Context()); err != nil {
				r.Fatal(err)
			}
		})
	}
	r.sub("Etcd", func(r *rig) { r.goesToEtcd37("etcd, another image", etcd) })
	r.sub("APIServer", func(r *rig) {
		server := "registry.k8s.io/kube-apiserver\n  newTag: "
		away := r.goesInPlace("kube-apiserver", "registry.k8s.io/kube-apiserver:"+node.FormerKubernetes, api,
			func() { r.edit(overlayFile, server+node.KubernetesVersion, server+node.FormerKubernetes) })
		r.result("the API server, another image", away, r.replacedPlainly("kube-apiserver", api, r.n.WriteManifest))
	})
	r.sub("Flag", func(r *rig) {
		r.rests(api)
		was := r.pods()["kube-apiserver"].UID
		r.start()
		away := r.changes(api, "another flag", func() {
			r.addFlag(apiserverFile, "--service-account-signing-key-file=/etc/kubernetes/pki/sa.key", "--event-ttl=2h")
		})
		r.stop()
		if r.pods()["kube-apiserver"].UID == was {
			r.Error("the Pod was not replaced, so it runs without the flag")
		}
		r.result("the API server, another flag", away, r.replacedPlainly("kube-apiserver", api, r.n.WriteManifest))
	})
	r.sub("BadImage", (*rig).takesABadImageBackInPlace)
}

// withFormerEtcd starts a node from the example fleet with an etcd that can be upgraded, and asks its servers all the time.
func (r *rig) withFormerEtcd() (etcd, api *node.Absence) {
	r.edit(overlayFile, "newTag: 3.7.3-0", "newTag: 3.6.16-0")
	s := exampleStory()
	s.pods = append(s.pods, "app")
	r.sub("Bootstrap", s.bootstraps)
	r.tl.FollowPods(r.n)
	etcd, api = node.WatchAbsence(r.Context(), r.n.EtcdHealthy), node.WatchAbsence(r.Context(), r.n.APIServerReady)
	r.Cleanup(etcd.Close)
	r.Cleanup(api.Close)
	return etcd, api
}

func (r *rig) goesToEtcd37(what string, etcd *node.Absence) {
	away := r.goesInPlace("etcd", node.Etcd37, etcd, func() { r.edit(overlayFile, "newTag: 3.6.16-0", "newTag: 3.7.3-0") })
	r.result(what, away, r.replacedPlainly("etcd", etcd, r.n.WriteManifest))
}

// result prints what the table in the documents has. That an update in place is shorter holds on the slowest machine.
func (r *rig) result(what string, inPlace, plain time.Duration) {
	r.Helper()
	r.tl.Add("RESULT %s: away for %.1f s in place, %.1f s as other tools do it", what, inPlace.Seconds(), plain.Seconds())
	if inPlace >= plain {
		r.Errorf("%s: in place it takes no less time", what)
	}
}

// goesInPlace pushes another image of a Pod, and returns for how long its server was away.
func (r *rig) goesInPlace(pod, image string, server *node.Absence, edit func()) time.Duration {
	r.Helper()
	r.rests(server)
	before := r.podsWithContainers([]string{pod})
	r.start()
	away := r.changes(server, "another image of "+pod, edit)
	after := r.podsWithContainers([]string{pod})
	for name := range before {
		if before[name].UID != after[name].UID {
			r.Errorf("Pod %s was replaced", name)
		}
	}
	if got, want := after[pod].Status.ContainerStatuses[0], before[pod].Status.ContainerStatuses[0]; got.ContainerID == want.ContainerID || got.RestartCount != want.RestartCount+1 {
		r.Errorf("%s has container %s, restarted %d times; it was %s, %d times", pod, got.ContainerID, got.RestartCount, want.ContainerID, want.RestartCount)
	}
	if last := r.status(); len(last.LastSync.Drift) > 0 {
		r.Errorf("perch takes its own UID for an edit: %q", last.LastSync.Drift)
	}
	r.until(30*time.Second, "the API server shows the new image", func() bool { return r.mirrored(pod) == image })
	if now := r.pods()[pod]; now.UID != after[pod].UID || fmt.Sprint(containersOf(now)) != fmt.Sprint(containersOf(after[pod])) {
		r.Errorf("the renewal of its mirror restarts %s", pod)
	}
	r.stop()
	return away
}

// changes pushes an edit, and returns for how long a server was away.
func (r *rig) changes(server *node.Absence, subject string, edit func()) time.Duration {
	r.Helper()
	edit()
	began := time.Now()
	commit := r.pushed(subject)
	r.until(5*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	from, to := server.Gap(began)
	return to.Sub(from)
}

// mirrored is the image that the API server shows of a Pod.
func (r *rig) mirrored(pod string) string {
	var mirror corev1.Pod
	if err := r.n.APIGet(r.Context(), "/api/v1/namespaces/kube-system/pods/"+pod+"-"+r.n.Name, &mirror); err != nil {
		return err.Error()
	}
	return mirror.Spec.Containers[0].Image
}

var (
	uidLine  = regexp.MustCompile(`(?m)^  uid: .*\n`)
	attempts = regexp.MustCompile(`perch/attempt: .*`)
)

// replacedPlainly replaces a Pod by a new one as tools do that know of nothing but its file, and returns for how long a server was away.
func (r *rig) replacedPlainly(pod string, server *node.Absence, write func(file string, content []byte) error) time.Duration {
	r.Helper()
	r.rests(server)
	was := r.pods()[pod].UID
	text := uidLine.ReplaceAllString(r.manifests()[pod+".yaml"], "")
	began := time.Now()
	if err := write(pod+".yaml", []byte(attempts.ReplaceAllString(text, `perch/attempt: "900"`))); err != nil {
		r.Fatal(err)
	}
	r.until(4*time.Minute, "another Pod "+pod+" is ready", func() bool {
		pods, err := r.podsNow()
		now := pods[pod]
		return err == nil && now.UID != was && node.Ready(&now)
	})
	r.until(time.Minute, "its server answers", func() bool { return server.Steady(2 * time.Second) })
	from, to := server.Gap(began)
	return to.Sub(from)
}

// rests waits until a server has answered for a while, and all Pods are ready: what changed before is over.
func (r *rig) rests(server *node.Absence) {
	r.Helper()
	r.until(4*time.Minute, "the server has answered for ten seconds", func() bool { return server.Steady(10 * time.Second) })
	r.allReady()
}

func (r *rig) allReady() {
	r.Helper()
	r.until(4*time.Minute, "all Pods are ready", func() bool {
		pods, err := r.podsNow()
		for _, pod := range pods {
			if !node.Ready(&pod) {
				return false
			}
		}
		return err == nil
	})
}

// takesABadImageBackInPlace pushes an image that has no such program, and overrides the rehearsal that refuses it.
func (r *rig) takesABadImageBackInPlace() {
	r.allReady()
	before := r.pods()
	r.start()
	r.edit(overlayFile, "- name: registry.k8s.io/kube-scheduler\n", "- name: registry.k8s.io/kube-scheduler\n  newName: registry.k8s.io/kube-controller-manager\n")
	r.awaitFailedRehearsal(r.pushed("an image without the program"))
	r.addPrintedOverride()
	r.awaitRollback(5*time.Minute, r.pushed("Skip the rehearsal"))
	after := r.pods()
	for name := range before {
		if before[name].UID != after[name].UID {
			r.Errorf("Pod %s was replaced", name)
		}
	}
	if image := after["kube-scheduler"].Spec.Containers[0].Image; !strings.Contains(image, "scheduler") || !node.Ready(new(after["kube-scheduler"])) {
		r.Errorf("the scheduler has image %s", image)
	}
	r.git.Git("revert", "--no-edit", "HEAD", "HEAD~")
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// isAnother reports whether a Pod has been changed: it is a new one, or was updated in place, and has a new container for another image.
func isAnother(was, is corev1.Pod) bool {
	return was.UID != is.UID || was.Spec.Containers[0].Image != is.Spec.Containers[0].Image && fmt.Sprint(containersOf(was)) != fmt.Sprint(containersOf(is))
}
