//go:build e2e

package singlenode

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// The faults that need no API server, on a kubelet that never had one.
func TestFaultsOfAKubeletWithoutAnyAPI(t *testing.T) {
	t.Parallel()
	r := aloneNode(t, node.Options{Name: "faults-3"}, "deadline: 60s, soak: 5s")
	r.sub("Bootstrap", (*rig).bootstrap)
	for name, meanwhile := range map[string]func(*rig) error{
		"KubeletRestarted": func(r *rig) error { return r.n.RestartKubelet(r.Context()) },
		"KubeletStopped": func(r *rig) error {
			r.n.StopKubelet()
			time.Sleep(15 * time.Second) //nolint:forbidigo // that is how long it is away
			return r.n.StartKubelet(r.Context())
		},
		"ContainerdRestarted": func(r *rig) error {
			r.n.StopContainerd()
			return r.n.StartContainerd(r.Context())
		},
	} {
		r.sub(name, func(r *rig) { goodAndBadMeanwhile(r, name, meanwhile) })
	}
	r.sub("ReadyThenCrashes", readyThenCrashes)
	r.sub("TenPushesInTenSeconds", tenPushesInTenSeconds)
	r.sub("APushAndItsRevert", aPushAndItsRevert)
	r.sub("Drift", driftIsHealed)
	r.sub("FullDisk", fullDisk)
	r.sub("CacheDeletedAndCorrupted", damagedCache)
	r.sub("StateFile", stateFiles)
	r.sub("NodeOfTheFirstRelease", nodeOfTheFirstRelease)
}

// goodAndBadMeanwhile does something to the machine right after the first write of a good change, then of a bad one.
func goodAndBadMeanwhile(r *rig, name string, meanwhile func(*rig) error) {
	before := r.manifests()
	r.rewrite("node/web.yaml", "--note", "--note=good-"+strings.ToLower(name))
	r.start()
	commit := r.pushed("a good change, and: " + name)
	r.written("web.yaml", before)
	if err := meanwhile(r); err != nil {
		r.Fatal(err)
	}
	r.until(3*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	before = r.manifests()
	r.edit("node/web.yaml", "--note=good", "--no-such-flag=1, --note=good")
	bad := r.pushed("a bad change, and: " + name)
	r.written("web.yaml", before)
	if err := meanwhile(r); err != nil {
		r.Fatal(err)
	}
	r.until(4*time.Minute, "it is blocked", func() bool { return r.rejected(bad) })
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

// rewrite gives a flag another value, whatever it had.
func (r *rig) rewrite(file, flag, with string) {
	r.Helper()
	path := filepath.Join(r.git.Dir, file)
	data, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	before, rest, found := strings.Cut(string(data), flag+"=")
	end := strings.IndexAny(rest, "],\"")
	if !found || end < 0 {
		r.Fatalf("%s has no %s", file, flag)
	}
	if err := os.WriteFile(path, []byte(before+with+rest[end:]), 0o644); err != nil {
		r.Fatal(err)
	}
}

func readyThenCrashes(r *rig) {
	r.edit("node/store.yaml", "--note=1", "--crash-after=3s")
	r.start()
	commit := r.pushed("it is Ready, and crashes within the soak")
	r.until(3*time.Minute, "it is blocked", func() bool { return r.rejected(commit) })
	r.git.Revert()
	r.until(time.Minute, "the revert is noted", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
}

func tenPushesInTenSeconds(r *rig) {
	r.start()
	commit, confirmed := "", map[string]bool{}
	for i := range 10 {
		r.rewrite("node/store.yaml", "--note", fmt.Sprintf("--note=rapid-%d", i))
		commit = r.pushed(fmt.Sprintf("push %d of ten", i+1))
		time.Sleep(time.Second) //nolint:forbidigo // ten in ten seconds
	}
	r.until(4*time.Minute, "the last one is confirmed", func() bool {
		if c := r.status().Confirmed; c != nil {
			confirmed[c.Commit] = true
		}
		return r.confirmed(commit)
	})
	r.tl.Add("test   %d revisions were confirmed in all", len(confirmed))
	if rejected := r.status().Rejected; len(rejected) > 0 && strings.Contains(rejected[len(rejected)-1].Reason, "rapid") {
		r.Errorf("one was blocked: %+v", rejected)
	}
}

func aPushAndItsRevert(r *rig) {
	before := r.status().Confirmed
	r.start()
	r.rewrite("node/store.yaml", "--note", "--note=to-be-reverted")
	r.pushed("a push")
	revert := r.git.Revert()
	r.until(3*time.Minute, "the revert is confirmed", func() bool { return r.confirmed(revert) })
	if now := r.status().Confirmed; now.Digest != before.Digest {
		r.Errorf("the digest is %s, was %s", now.Digest, before.Digest)
	}
}

// driftIsHealed breaks, edits and deletes manifests by hand while the agent runs and Git is away.
func driftIsHealed(r *rig) {
	r.start()
	r.until(time.Minute, "the agent has synced", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
	r.git.away.Store(true)
	defer r.git.away.Store(false)
	good := r.manifests()
	web := filepath.Join(r.n.ManifestDir, "web.yaml")
	for _, byHand := range []struct {
		what string
		do   func() error
	}{
		{"edited", func() error {
			return os.WriteFile(web, []byte(strings.Replace(good["web.yaml"], "app:1", "app:2", 1)), 0o600)
		}},
		{"broken", func() error { return os.WriteFile(web, []byte("apiVersion: v1\nkind: Pod\n  bad"), 0o600) }},
		{"deleted", func() error { return os.Remove(web) }},
	} {
		begun := time.Now()
		if err := byHand.do(); err != nil {
			r.Fatal(err)
		}
		r.untilEvery(20*time.Millisecond, 40*time.Second, "what was "+byHand.what+" is put back", func() bool { return strings.Contains(r.manifests()["web.yaml"], "app:1") })
		r.tl.Add("test   put back after %s", time.Since(begun).Round(10*time.Millisecond))
		r.until(2*time.Minute, "the node is healthy with it", func() bool {
			s := r.status()
			return s.InFlight == nil && node.Ready(ptr(r.pods()["web"]))
		})
	}
	foreign := filepath.Join(r.n.ManifestDir, "notes.txt")
	if err := os.WriteFile(foreign, []byte("mine"), 0o600); err != nil {
		r.Fatal(err)
	}
	time.Sleep(2 * time.Second) //nolint:forbidigo // nothing is to happen
	if data, err := os.ReadFile(foreign); err != nil || string(data) != "mine" {
		r.Errorf("a foreign file was touched: %s, %v", data, err)
	}
	if err := os.Remove(foreign); err != nil {
		r.Fatal(err)
	}
}

func ptr[T any](value T) *T { return &value }

// fullDisk gives the agent a state folder on a disk that is full when a change comes, and has room again later.
func fullDisk(r *rig) {
	kept := r.state + ".kept"
	if err := os.CopyFS(kept, os.DirFS(r.state)); err != nil {
		r.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", r.state, "tmpfs", 0, "size=2m"); err != nil {
		r.Fatal(err)
	}
	defer syscall.Unmount(r.state, syscall.MNT_DETACH) //nolint:errcheck // the test is over
	if err := os.CopyFS(r.state, os.DirFS(kept)); err != nil {
		r.Fatal(err)
	}
	r.start()
	r.until(time.Minute, "the agent has synced", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
	ballast, before := filepath.Join(r.state, "ballast"), r.manifests()
	if err := os.WriteFile(ballast, make([]byte, 4<<20), 0o600); err == nil {
		r.Fatal("the disk has more room than it should")
	}
	r.rewrite("node/store.yaml", "--note", "--note=after-the-full-disk")
	commit := r.pushed("a change that meets a full disk")
	asked := r.git.requests.Load()
	r.until(time.Minute, "five polls", func() bool { return r.git.requests.Load() >= asked+5 })
	if !maps.Equal(before, r.manifests()) {
		r.Error("something was changed although it could not be recorded")
	}
	if err := os.Remove(ballast); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test   the disk has room again")
	r.until(3*time.Minute, "the change is confirmed, without a restart of the agent", func() bool { return r.confirmed(commit) })
	r.stop()
	if err := os.RemoveAll(kept); err != nil {
		r.Fatal(err)
	}
	if err := os.CopyFS(kept, os.DirFS(r.state)); err != nil {
		r.Fatal(err)
	}
	if err := syscall.Unmount(r.state, 0); err != nil {
		r.Fatal(err)
	}
	if err := os.RemoveAll(r.state); err != nil {
		r.Fatal(err)
	}
	if err := os.Rename(kept, r.state); err != nil {
		r.Fatal(err)
	}
}

func damagedCache(r *rig) {
	cache := filepath.Join(r.state, "git")
	r.start()
	r.until(time.Minute, "the agent has synced", func() bool { return r.status().LastSync.Outcome == "Unchanged" })
	for name, damage := range map[string]func() error{
		"deleted": func() error { return os.RemoveAll(cache) },
		"corrupted": func() error {
			packs, err := filepath.Glob(filepath.Join(cache, "objects", "pack", "*.pack"))
			if err != nil || len(packs) == 0 {
				return fmt.Errorf("no packs: %w", err)
			}
			for _, pack := range packs {
				if err := os.Chmod(pack, 0o600); err != nil {
					return err
				}
				if err := os.WriteFile(pack, []byte("PACK but not really"), 0o600); err != nil {
					return err
				}
			}
			return nil
		},
	} {
		if err := damage(); err != nil {
			r.Fatal(err)
		}
		r.rewrite("node/store.yaml", "--note", "--note=cache-"+name)
		commit := r.pushed("a change after the cache was " + name)
		r.until(3*time.Minute, "it is confirmed", func() bool { return r.confirmed(commit) })
	}
}

// stateFiles starts the agent with a state.json as it may be found.
func stateFiles(r *rig) {
	file := filepath.Join(r.state, "state.json")
	good, err := os.ReadFile(file)
	if err != nil {
		r.Fatal(err)
	}
	manifests, pods := r.manifests(), r.uidsByPod()
	for _, found := range []struct {
		name string
		data string
		code int
		says string
	}{
		{"truncated", string(good[:len(good)/2]), 1, "state.json"},
		{"empty", "", 1, "state.json"},
		{"of a newer version", strings.Replace(string(good), "perch/v1alpha1", "perch/v2", 1), 1, "perch/v2"},
		{"of an older version, with less in it", olderState(string(good)), 0, ""},
		{"gone", "-", 0, ""},
	} {
		if err := os.WriteFile(file, []byte(found.data), 0o600); err != nil {
			r.Fatal(err)
		}
		if found.data == "-" {
			if err := os.Remove(file); err != nil {
				r.Fatal(err)
			}
		}
		r.tl.Add("test   state.json is %s", found.name)
		if code, said := r.once(); code != found.code || !strings.Contains(said, found.says) {
			r.Errorf("%s: exit code %d, want %d and %q: %s", found.name, code, found.code, found.says, said)
		}
		if !maps.Equal(manifests, r.manifests()) || fmt.Sprint(pods) != fmt.Sprint(r.uidsByPod()) {
			r.Fatalf("%s: the node was touched", found.name)
		}
		if found.code != 0 {
			if err := os.WriteFile(file, good, 0o600); err != nil {
				r.Fatal(err)
			}
		}
	}
	if !r.confirmed(r.git.Head()) {
		r.Errorf("after all that, status is %+v", r.status())
	}
}

// olderState is the state without the fields that the first release did not write.
func olderState(state string) string {
	var lines []string
	for _, line := range strings.Split(state, "\n") {
		if !strings.Contains(line, `"evidence"`) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}
