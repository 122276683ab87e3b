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

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/test/framework/node"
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

// readWithoutDrill repeats read until its result has no temporary entry. The agent drills a backup at a time of its own
// choosing, so a comparison must not look during a drill. An entry that is left behind fails the test.
func readWithoutDrill[V any](r *rig, read func() map[string]V, isTemporary func(string, V) bool) map[string]V {
	r.Helper()
	const limit = 3 * time.Minute
	for deadline := time.Now().Add(limit); ; time.Sleep(250 * time.Millisecond) {
		entries := read()
		var temporary []string
		for name, entry := range entries {
			if isTemporary(name, entry) {
				temporary = append(temporary, name)
			}
		}
		if len(temporary) == 0 {
			return entries
		}
		if time.Now().After(deadline) {
			r.Fatalf("%v should be temporary, but is still there after %s", temporary, limit)
		}
	}
}

// lives are those of the Pods that the kubelet runs, by their names in Git.
func (r *rig) lives() map[string]life {
	r.Helper()
	isTemporary := func(_ string, pod corev1.Pod) bool { return pod.Namespace == node.RehearsalNamespace }
	found := map[string]life{}
	for name, pod := range readWithoutDrill(r, r.pods, isTemporary) {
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
	isTemporary := func(name, _ string) bool { return strings.HasSuffix(name, manifestdir.RehearsalExtension) }
	return readWithoutDrill(r, r.readManifests, isTemporary)
}

func (r *rig) readManifests() map[string]string {
	r.Helper()
	entries, err := os.ReadDir(r.g.At(r.g.ManifestDir))
	if err != nil {
		r.Fatal(err)
	}
	files := map[string]string{}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), manifestdir.RehearsalExtension) {
			files[entry.Name()] = "" // It may be gone before it can be read.
			continue
		}
		if durable.IsReserve(entry.Name()) { // The agent removes it just after it has recorded the end of a change.
			continue
		}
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
