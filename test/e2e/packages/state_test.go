//go:build package

package packages

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// status is what perch status -o json promises to scripts.
type status struct {
	Confirmed *struct{ Commit string }
	InFlight  *struct {
		To   struct{ Commit string }
		Back *struct{ Reason string }
	}
	Rejected []struct{ Commit, Reason string }
	Deferred []struct{ Commit, Reason string }
	Evidence string
	Progress *struct{ Step string }
	LastSync *struct {
		Time                   time.Time
		Outcome, Commit, Error string
	}
}

func (r *rig) status() status {
	r.Helper()
	var s status
	if err := json.Unmarshal([]byte(r.do("perch", "status", "-o", "json")), &s); err != nil {
		r.Fatal(err)
	}
	return s
}

func (r *rig) confirmed(commit string) bool {
	s := r.status()
	return s.Confirmed != nil && s.Confirmed.Commit == commit && s.InFlight == nil
}

func (r *rig) rejected(commit string) bool {
	s := r.status()
	return s.InFlight == nil && len(s.Rejected) > 0 && s.Rejected[len(s.Rejected)-1].Commit == commit
}

// life tells one run of a Pod from another.
type life struct {
	uid, container string
	restarts       int32
}

// lives are those of the Pods that the kubelet runs, by their names in Git.
func (r *rig) lives() map[string]life {
	r.Helper()
	found := map[string]life{}
	for name, pod := range r.pods() {
		l := life{uid: string(pod.UID)}
		for _, c := range pod.Status.ContainerStatuses {
			l.container, l.restarts = c.ContainerID, c.RestartCount
		}
		found[name] = l
	}
	return found
}

func (r *rig) pods() map[string]corev1.Pod {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	pods, err := r.g.Pods(ctx)
	for err != nil && ctx.Err() == nil {
		time.Sleep(250 * time.Millisecond) // a kubelet that has just started does not say
		pods, err = r.g.Pods(ctx)
	}
	if err != nil {
		r.Fatal(err)
	}
	found := map[string]corev1.Pod{}
	for _, pod := range pods {
		found[strings.TrimSuffix(pod.Name, "-"+r.g.Name)] = pod
	}
	return found
}

// undisturbed fails if a Pod is not the one that it was.
func (r *rig) undisturbed(before map[string]life) {
	r.Helper()
	if now := r.lives(); !maps.Equal(before, now) {
		r.Errorf("the Pods were %v, and are %v", before, now)
	}
}

// manifests are the files that the kubelet reads: content, and what changes when one is written or renamed over.
func (r *rig) manifests() map[string]string {
	r.Helper()
	entries, err := os.ReadDir(r.g.At(r.g.ManifestDir))
	if err != nil {
		r.Fatal(err)
	}
	files := map[string]string{}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			r.Fatal(err)
		}
		inode := info.Sys().(*syscall.Stat_t).Ino
		files[entry.Name()] = fmt.Sprintf("inode %d of %s: %s", inode, info.ModTime(), r.read(r.g.ManifestDir+"/"+entry.Name()))
	}
	return files
}

// untouched fails if somebody has written a manifest.
func (r *rig) untouched(before map[string]string) {
	r.Helper()
	if now := r.manifests(); !maps.Equal(before, now) {
		r.Errorf("the manifests were\n%v\nand are\n%v", before, now)
	}
}

func (r *rig) wantPods(names ...string) {
	r.Helper()
	if got := slices.Sorted(maps.Keys(r.lives())); !slices.Equal(got, names) {
		r.Errorf("the kubelet runs %v, want %v", got, names)
	}
}
