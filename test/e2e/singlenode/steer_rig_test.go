//go:build e2e

package singlenode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// forward pushes a good change of web, and returns when it is in place and is waited for: it gets healthy when the test says so.
func (s *steered) forward(also ...func()) past {
	s.Helper()
	note := s.next()
	s.health.set(note, true)
	s.web(note)
	for _, change := range also {
		change()
	}
	commit := s.pushed(note)
	s.untilEvery(20*time.Millisecond, time.Minute, note+" runs and is not ready", func() bool { return s.runs(note, false) })
	return past{note, commit, s.disk().InFlight.To.Digest}
}

// bad pushes a change of web that the kubelet refuses to start at once, and returns when it is being rolled back. What it returns to is unhealthy
// until the test says otherwise.
func (s *steered) bad() past {
	s.Helper()
	bad := s.pushBad()
	s.health.set(s.now.note, true)
	s.untilEvery(20*time.Millisecond, time.Minute, s.now.note+" is put back and is not ready", func() bool {
		return s.disk().turningBack() && s.runs(s.now.note, false)
	})
	return bad
}

func (s *steered) pushBad() past {
	s.Helper()
	note := s.next()
	s.web(note, "    imagePullPolicy", "    securityContext: {runAsNonRoot: true}\n    imagePullPolicy")
	commit := s.pushed(note)
	s.untilEvery(20*time.Millisecond, time.Minute, note+" is begun", func() bool { f := s.disk().InFlight; return f != nil && f.To.Commit == commit })
	return past{note, commit, s.disk().InFlight.To.Digest}
}

// runs reports whether web of a revision is in place and runs, ready or not. The file is the one that the kubelet has taken.
func (s *steered) runs(note string, ready bool) bool {
	s.Helper()
	file := s.manifests()["web.yaml"]
	pod, found := s.pods()["web"]
	return found && strings.Contains(file, "--note="+note+"\n") && slices.Contains(pod.Spec.Containers[0].Command, "--note="+note) &&
		strings.Contains(file, pod.Annotations["perch/digest"]) && node.Ready(&pod) == ready && len(pod.Status.ContainerStatuses) > 0 &&
		pod.Status.ContainerStatuses[0].State.Running != nil
}

// lands waits until a revision is confirmed, and checks that it is what runs.
func (s *steered) lands(note, commit string) {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 3*time.Minute, note+" is confirmed", func() bool {
		state := s.disk()
		return state.InFlight == nil && state.Confirmed != nil && state.Confirmed.Commit == commit
	})
	s.runsNow(past{note, commit, s.disk().Confirmed.Digest})
}

// returns waits until a revision is confirmed that the node has run before. It may have come with several commits.
func (s *steered) returns(to past) {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 3*time.Minute, to.note+" is confirmed again", func() bool {
		state := s.disk()
		return state.InFlight == nil && state.Confirmed.Digest == to.digest
	})
	s.runsNow(to)
}

func (s *steered) runsNow(now past) {
	s.Helper()
	s.mustRun(now.note)
	if now.digest != s.now.digest {
		s.before = s.now
	}
	s.now = now
}

func (s *steered) mustRun(note string) {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 20*time.Second, "web of "+note+" runs and is ready", func() bool { return s.runs(note, true) })
}

// up waits for the agent that was just started: until then a command does its work itself.
func (s *steered) up() {
	s.Helper()
	s.untilEvery(50*time.Millisecond, 30*time.Second, "the agent answers", func() bool { _, err := s.fromTheAgent(); return err == nil })
}

func (s *steered) restart() { s.Helper(); s.stop(); s.start(); s.up() }
func (s *steered) crash()   { s.Helper(); s.kill(); s.start(); s.up() }

// same checks, when what it returns is called, that these Pods have not been restarted since.
func (s *steered) same(names ...string) func() {
	s.Helper()
	before := s.podsWithContainers(names)
	return func() {
		s.Helper()
		after := s.podsWithContainers(names)
		for _, name := range names {
			was, is := before[name], after[name]
			if was.UID != is.UID || fmt.Sprint(containersOf(was)) != fmt.Sprint(containersOf(is)) {
				s.Errorf("Pod %s was restarted", name)
			}
		}
	}
}

// podsWithContainers waits until the kubelet says which containers these Pods have. It forgets that for up to a minute and a half when a mirror Pod was made
// anew while it told the API server of the one before (pkg/kubelet/status/status_manager.go, syncPod).
func (r *rig) podsWithContainers(names []string) map[string]corev1.Pod {
	r.Helper()
	pods := r.pods()
	forgotten := func(name string) bool { return pods[name].UID != "" && len(containersOf(pods[name])) == 0 }
	if slices.ContainsFunc(names, forgotten) {
		r.until(2*time.Minute, "the kubelet knows again which containers run", func() bool {
			pods = r.pods()
			return !slices.ContainsFunc(names, forgotten)
		})
	}
	return pods
}

func containersOf(pod corev1.Pod) []string {
	var ids []string
	for _, status := range pod.Status.ContainerStatuses {
		ids = append(ids, status.ContainerID)
	}
	return ids
}

// innocent checks that nothing stands against a revision.
func (s *steered) innocent(digest string) {
	s.Helper()
	if state := s.disk(); state.blocked(digest) || state.backsOff(digest) {
		s.Errorf("rejected %v, backing off %v", state.Rejected, state.Deferred)
	}
}

// neverEmpty looks at staticPodPath all the time: not for a moment may a file be missing in it.
func (s *steered) neverEmpty() {
	ctx, cancel := context.WithCancel(context.Background())
	done, t := make(chan struct{}), s.T
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			for _, file := range []string{"web.yaml", "store.yaml"} {
				if _, err := os.Lstat(filepath.Join(s.n.ManifestDir, file)); err != nil {
					t.Errorf("staticPodPath is not whole: %v", err)
					return
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	s.Cleanup(func() { cancel(); <-done })
}

func (s *steered) holdFile() string { return filepath.Join(filepath.Dir(s.config), "hold") }
