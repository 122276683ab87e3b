//go:build e2e

package singlenode

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

var updates = flag.Int("updates", 3, "update a Pod in place so often, and see each time that the API server shows it")

// Whatever dies at whichever step of an update in place, the Pod comes to run the new image, and the API server to show it.
func TestUpdatesInPlace(t *testing.T) {
	t.Parallel()
	r := controlPlane(t, node.Options{Name: "updates"}, "deadline: 2m, soak: 3s")
	r.sub("Bootstrap", (*rig).bootstrap)
	r.updatesThroughDisasters()
}

func TestUpdatesInPlaceOfAnOlderKubelet(t *testing.T) {
	t.Parallel()
	r, _ := olderControlPlane(t, "old-updates")
	r.updatesThroughDisasters()
}

func (r *rig) updatesThroughDisasters() {
	r.sub("MirrorPods", (*rig).showsEachUpdate)
	for _, disaster := range []struct {
		name    string
		strikes func(*rig)
	}{
		{"TheAgentDies", func(r *rig) { r.kill(); r.start() }},
		{"TheKubeletRestarts", func(r *rig) {
			if err := r.n.RestartKubelet(r.Context()); err != nil {
				r.Fatal(err)
			}
		}},
		{"ThePowerIsCut", (*rig).reboot},
	} {
		r.sub(disaster.name, func(r *rig) {
			r.start()
			for _, s := range steps {
				r.updatesAlthough(s, disaster.strikes)
			}
		})
		r.sub(disaster.name+"OnTheWayBack", func(r *rig) { r.returnsAlthough(disaster.strikes) })
	}
	r.sub("AnOldContainerThatEndsSlowly", (*rig).waitsForTheNewContainer)
}

// step is one of an update of the Pod app, as it shows from outside.
type step struct {
	name  string
	taken func(r *rig, old, next string) bool // two images
}

var steps = []step{
	{"the manifest is written", func(r *rig, _, next string) bool { return strings.Contains(r.manifests()["app.yaml"], next) }},
	{"the old container has ended", func(r *rig, old, _ string) bool { return r.imageThatRuns() != old }},
	{"the new container runs", func(r *rig, _, next string) bool { return r.imageThatRuns() == next }},
	{"the mirror Pod is renewed", func(r *rig, old, _ string) bool { return r.mirrored("app") != old }}, // at first there is none
}

// imageThatRuns is the one that the running container of the Pod app was created for; empty if none runs.
func (r *rig) imageThatRuns() string {
	r.Helper()
	containers, err := r.n.Containers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	for _, container := range containers {
		if container.GetMetadata().GetName() == "app" && container.State == criv1.ContainerState_CONTAINER_RUNNING {
			return container.GetImage().GetUserSpecifiedImage()
		}
	}
	return ""
}

// anotherImage gives the Pod app an image that the node has and that has never run: one that has the kubelet would let wait, since it takes each start of
// it in the same Pod for a crash (pkg/kubelet/kuberuntime, doBackOff). The program in it is the one that the Pod starts if it is called app.
func (r *rig) anotherImage(program string) (old, next string) {
	r.Helper()
	text, err := os.ReadFile(filepath.Join(r.git.Dir, appFile))
	if err != nil {
		r.Fatal(err)
	}
	old = regexp.MustCompile(`perch\.test/app:\d+`).FindString(string(text))
	tag := strconv.FormatInt(time.Now().UnixMilli(), 10)
	image := r.n.App("perch.test/app:"+tag, tag)
	image.As = program
	if err := r.n.ImportImages(r.Context(), image); err != nil {
		r.Fatal(err)
	}
	r.edit(appFile, old, image.Name)
	return old, image.Name
}

// shows waits until the Pod app is ready with an image, and the API server says so.
func (r *rig) shows(limit time.Duration, image string) {
	r.Helper()
	r.until(limit, "the kubelet and the API server show "+image, func() bool {
		pods, err := r.podsNow()
		app := pods["app"]
		return err == nil && node.Ready(&app) && app.Spec.Containers[0].Image == image && r.mirrored("app") == image
	})
}

// showsEachUpdate updates the Pod again and again. The kubelet itself would let the API server show the image before for more than a minute.
func (r *rig) showsEachUpdate() {
	r.allReady()
	before, slowest := r.podsWithContainers([]string{"app"})["app"], time.Duration(0)
	r.start()
	for range *updates {
		_, image := r.anotherImage("app")
		commit := r.pushed("another image")
		r.untilEvery(50*time.Millisecond, 2*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
		began := time.Now()
		r.shows(30*time.Second, image)
		slowest = max(slowest, time.Since(began))
	}
	after := r.podsWithContainers([]string{"app"})["app"]
	if restarts := after.Status.ContainerStatuses[0].RestartCount - before.Status.ContainerStatuses[0].RestartCount; after.UID != before.UID || int(restarts) != *updates {
		r.Errorf("%d updates: Pod %s, then %s, whose container has restarted %d times", *updates, before.UID, after.UID, restarts)
	}
	r.tl.Add("RESULT the API server showed each of %d updates within %.1f s", *updates, slowest.Seconds())
}

// updatesAlthough has something die once a step is taken.
func (r *rig) updatesAlthough(s step, strikes func(*rig)) {
	r.Helper()
	r.allReady()
	before := r.pods()["app"].UID
	old, next := r.anotherImage("app")
	commit := r.pushed("another image, until " + s.name)
	r.untilEvery(20*time.Millisecond, 2*time.Minute, s.name, func() bool { return s.taken(r, old, next) })
	strikes(r)
	r.until(8*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	r.git.away.Store(false)
	r.shows(4*time.Minute, next)
	if after := r.pods()["app"].UID; after != before {
		r.Errorf("once %s: Pod %s was replaced by %s", s.name, before, after)
	}
}

// waitsForTheNewContainer updates a Pod whose container runs on for 15 s after it was told to end, and is ready all the while.
func (r *rig) waitsForTheNewContainer() {
	r.allReady()
	r.start()
	r.edit(appFile, "--note=1", "--ignore-sigterm, --note=1")
	r.edit(appFile, "terminationGracePeriodSeconds: 5", "terminationGracePeriodSeconds: 15")
	slow := r.pushed("a container that ends slowly")
	r.until(2*time.Minute, "it is confirmed", func() bool { return r.confirmed(slow) })
	_, next := r.anotherImage("app")
	commit := r.pushed("another image of it")
	r.untilEvery(20*time.Millisecond, 2*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	if runs := r.imageThatRuns(); runs != next {
		r.Errorf("it is confirmed while a container of image %q runs", runs)
	}
}

// returnsAlthough pushes an image without the program, and has something die once the old one is written back.
func (r *rig) returnsAlthough(strikes func(*rig)) {
	r.allReady()
	r.start()
	old, next := r.anotherImage("other")
	commit := r.pushed("an image without the program")
	r.untilEvery(20*time.Millisecond, 2*time.Minute, "it is written", func() bool { return strings.Contains(r.manifests()["app.yaml"], next) })
	r.untilEvery(20*time.Millisecond, 4*time.Minute, "the old one is written back", func() bool { return strings.Contains(r.manifests()["app.yaml"], old) })
	strikes(r)
	r.until(8*time.Minute, "it is blocked", func() bool { return r.rejected(commit) })
	r.git.away.Store(false)
	r.shows(4*time.Minute, old)
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// nodeOfTheFirstRelease has what that has stored. It goes on, and its next image goes in place.
func nodeOfTheFirstRelease(r *rig) {
	file := filepath.Join(r.state, "state.json")
	state, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(olderState(string(state))), 0o600)
	}
	if err := errors.Join(err, os.RemoveAll(filepath.Join(r.state, "own.json"))); err != nil {
		r.Fatal(err)
	}
	manifests, before, asked := r.manifests(), r.pods(), r.git.requests.Load()
	r.start()
	r.until(time.Minute, "three polls", func() bool { return r.git.requests.Load() >= asked+3 })
	if !maps.Equal(manifests, r.manifests()) || fmt.Sprint(uids(before)) != fmt.Sprint(uids(r.pods())) {
		r.Error("the node was touched")
	}
	r.edit("node/web.yaml", node.App1, node.App2)
	commit := r.pushed("another image")
	r.until(2*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	if after := r.pods()["web"]; after.UID != before["web"].UID || after.Spec.Containers[0].Image != node.App2 {
		r.Errorf("Pod %s was updated to %s, with image %s", before["web"].UID, after.UID, after.Spec.Containers[0].Image)
	}
}
