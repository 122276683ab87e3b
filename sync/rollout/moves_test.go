package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// listeners is a revision of Pods given as name=host port; the image says the port too: v1.
func listeners(t *testing.T, commit string, pods ...string) state.Revision {
	t.Helper()
	r := revision(commit)
	for _, p := range pods {
		name, port, _ := strings.Cut(p, "=")
		text := strings.Replace(pod(name, "v"+port), "    image:", fmt.Sprintf("    ports: [{hostPort: %s, containerPort: 1}]\n    image:", port), 1)
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r
}

// looks records what each look at the node is for: the files in place, who has to be healthy, and who has to be gone.
func (m *machine) looks() *[]string {
	var seen []string
	m.judge = func(_ context.Context, want health.DesiredState) error {
		var running, gone []string
		for _, manifest := range want.Running {
			running = append(running, manifest.Name)
		}
		for _, manifest := range want.Removed {
			gone = append(gone, manifest.Name)
		}
		seen = append(seen, fmt.Sprintf("%s: healthy %v, gone %v", m.files(), running, gone))
		return nil
	}
	return &seen
}

func (m *machine) saw(seen []string, want ...string) {
	m.t.Helper()
	if got := strings.Join(seen, "\n"); got != strings.Join(want, "\n") {
		m.t.Errorf("looked at\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

func TestOneOfTwoPodsThatSwapPortsIsGoneBeforeTheOtherChanges(t *testing.T) {
	for adopted := range 2 {
		m := newMachine(t)
		before := listeners(t, "c1", "a=1", "b=2")
		if adopted == 0 {
			m.apply(before, lifecycle.Confirmed)
		}
		for _, manifest := range before.Manifests {
			m.write(manifest.File, string(manifest.Data))
		}
		seen := m.looks()
		m.apply(listeners(t, "c2", "a=2", "b=1"), lifecycle.Confirmed)
		m.saw(*seen, "a.yaml=v1: healthy [], gone [b]", "a.yaml=v2: healthy [a], gone [b]", "a.yaml=v2 b.yaml=v1: healthy [a b], gone []")
	}
}

func TestAfterACrashWhoMadeWayHasToBeGoneStill(t *testing.T) {
	m := newMachine(t)
	m.apply(listeners(t, "c1", "a=1", "b=2"), lifecycle.Confirmed)
	ctx, cancel := context.WithCancel(t.Context())
	m.judge = func(context.Context, health.DesiredState) error { cancel(); return ctx.Err() }
	if outcome, err := m.Apply(ctx, listeners(t, "c2", "a=2", "b=1")); outcome != lifecycle.Interrupted || m.files() != "a.yaml=v1" {
		t.Fatalf("%s (%v) with %s", outcome, err, m.files())
	}
	m.stop()
	m.start()
	seen := m.looks()
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
		t.Fatalf("%s (%v)", outcome, err)
	}
	m.saw(*seen, "a.yaml=v1: healthy [], gone [b]", "a.yaml=v2: healthy [a], gone [b]", "a.yaml=v2 b.yaml=v1: healthy [a b], gone []")
}

// Who gives up a port has to be healthy before the next one takes it, but nobody else of its wave: kube-scheduler may need the
// API server that is yet to come.
func TestWhoWasMovedForwardIsSeenHealthyAndItsWaveIsNot(t *testing.T) {
	m := newMachine(t)
	m.apply(listeners(t, "c1", "kube-apiserver=1", "kube-scheduler=3", "web=2"), lifecycle.Confirmed)
	seen := m.looks()
	m.apply(listeners(t, "c2", "kube-apiserver=2", "kube-scheduler=3", "web=4"), lifecycle.Confirmed)
	const start, end = "kube-apiserver.yaml=", " kube-scheduler.yaml=v3 web.yaml=v4: healthy "
	m.saw(*seen, start+"v1"+end+"[web], gone []", start+"v2"+end+"[kube-apiserver], gone []", start+"v2"+end+"[kube-apiserver kube-scheduler web], gone []")
}

func TestAnEarlyAdditionIsNotJudgedUntilItIsWrittenOnceMore(t *testing.T) {
	m := newMachine(t)
	m.apply(listeners(t, "c1", "old=1"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if entries, err := os.ReadDir(m.dir); err != nil || len(entries) == 0 {
			t.Errorf("the folder is empty (%v)", err)
		}
		for _, manifest := range want.Running {
			if _, err := os.Stat(filepath.Join(m.dir, "old.yaml")); err == nil || manifest.Stamp.Attempt == 0 {
				return &health.UnhealthyError{Reason: "the kubelet refuses it: its port is taken"}
			}
		}
		return nil
	}
	m.apply(listeners(t, "c2", "new=1"), lifecycle.Confirmed)
	if got := m.files(); got != "new.yaml=v1" || m.read("new.yaml").Stamp.Attempt == 0 {
		t.Errorf("the folder holds %s", got)
	}
}

// The old Pod of a rename may still hold its folder when the next start comes.
func TestAfterACrashBehindARemovalTheOldPodIsSeenGoneBeforeTheNewOneComes(t *testing.T) {
	m := newMachine(t)
	old, renamed := revision("c1", "etcd=etcd:1", "web=web:1"), revision("c2", "main=etcd:1", "web=web:1")
	for i, manifest := range renamed.Manifests { // the same workload under another name
		if manifest.Name == "main" {
			data := strings.Replace(pod("main", "etcd:1"), "component: main", "component: etcd", 1)
			parsed, err := render.Parse("main.yaml", []byte(data))
			if err != nil {
				t.Fatal(err)
			}
			renamed.Manifests[i] = parsed
		}
	}
	renamed.Digest = renamed.Manifests.Digest()
	m.apply(old, lifecycle.Confirmed)
	ctx, cancel := context.WithCancel(t.Context())
	m.judge = func(ctx context.Context, want health.DesiredState) error { cancel(); return context.Cause(ctx) }
	m.Apply(ctx, renamed) //nolint:errcheck // it is stopped
	if got := m.files(); got != "web.yaml=web:1" {
		t.Fatalf("the folder has %s: this is not behind the removal", got)
	}
	m.stop()
	m.start()
	var first string
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if first == "" {
			first = m.files()
			if len(want.Removed) != 1 || want.Removed[0].Name != "etcd" {
				t.Errorf("waited for %v to be gone", want.Removed)
			}
		}
		return nil
	}
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
		t.Fatal(outcome, err)
	}
	if first != "web.yaml=web:1" {
		t.Errorf("first looked when the folder had %s", first)
	}
}

// The kubelet would refuse the new Pod for good, and the revision would be blocked for that.
func TestAPortOfAPodThatStaysIsNotTaken(t *testing.T) {
	m := newMachine(t)
	m.write("his.yaml", string(listeners(t, "", "his=80").Manifests[0].Data))
	m.apply(listeners(t, "c1", "web=8080"), lifecycle.Confirmed)
	next := listeners(t, "c2", "web=80")
	has(t, m.apply(next, lifecycle.Refused), "both use host port 80/TCP", filepath.Join(m.dir, "his.yaml"))
	if got := m.files(); got != "his.yaml=v80 web.yaml=v8080" {
		t.Error(got)
	}
	next.Overrides = []nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "his.yaml"}}
	m.apply(next, lifecycle.Confirmed)

	same := listeners(t, "c3", "web=80") // a Pod that has the port may keep it
	manifest, err := render.Parse("web.yaml", []byte(strings.Replace(string(same.Manifests[0].Data), "v80", "v81", 1)))
	if err != nil {
		t.Fatal(err)
	}
	same.Manifests[0] = manifest
	same.Digest = same.Manifests.Digest()
	m.apply(same, lifecycle.Confirmed)
}

// The folder no longer shows that the Pod has the port, and the kubelet would refuse the next one for good.
func TestAPodThatWasEditedByHandHasEndedBeforeItsPortIsTaken(t *testing.T) {
	for first, byHand := range map[string]func(*machine){
		"web.yaml=v3: healthy [web], gone []": func(m *machine) { m.write("web.yaml", string(listeners(t, "", "web=3").Manifests[0].Data)) },
		": healthy [], gone [web]":            func(m *machine) { _ = os.Remove(filepath.Join(m.dir, "web.yaml")) },
	} {
		m := newMachine(t)
		m.apply(listeners(t, "c1", "web=1"), lifecycle.Confirmed)
		byHand(m)
		seen := m.looks()
		look := m.judge
		m.judge = func(ctx context.Context, want health.DesiredState) error {
			if err := look(ctx, want); err != nil || len(*seen) > 1 {
				return err
			}
			return &health.UnhealthyError{Reason: "the edit is broken, which is not held against the revision"}
		}
		m.apply(listeners(t, "c2", "dns=1", "web=2"), lifecycle.Confirmed)
		m.saw((*seen)[:1], first)
	}
}
