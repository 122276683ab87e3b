package traffic

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

const manifestInterval = 200 * time.Millisecond

// commandPattern matches the lines of a manifest that a job may change in etcd or the API server. perch may format the rest of a
// manifest that it restores differently.
var commandPattern = regexp.MustCompile(`(?m)(- --.*|image: .*|path: /etc/kubernetes/perch/.*)$`)

// ManifestEvent is a new or replaced file in a manifest directory.
type ManifestEvent struct {
	Machine *testbed.Machine
	// IsTemporary is true for the Pod of a rehearsal or a drill.
	IsTemporary bool
}

// manifest is the last seen version of a file.
type manifest struct {
	// isRollback is true if this version has restored the one before the last.
	isRollback bool
	writtenAt  time.Time
	// command and previousCommand identify this version and the one before.
	command, previousCommand string
}

// ListManifestEvents returns all events so far, in order.
func (r *Recorder) ListManifestEvents() []ManifestEvent {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clip(r.manifestEvents)
}

// interruptionDelay is how long after a write of etcd perch may write the same API server again to interrupt it.
const interruptionDelay = 30 * time.Second

func (r *Recorder) watchManifests(ctx context.Context, m *testbed.Machine) {
	known := map[string]manifest{}
	for isFirst := true; wait.Sleep(ctx, manifestInterval); isFirst = false {
		files, _ := filepath.Glob(m.Host.Path("/etc/kubernetes/manifests/[^.]*")) // The pattern is valid.
		for _, file := range files {
			old := known[file]
			info, err := os.Stat(file)
			if err != nil || info.ModTime().Equal(old.writtenAt) { // A temporary Pod may have ended.
				continue
			}
			content, _ := os.ReadFile(file) // The same applies.
			command := strings.Join(commandPattern.FindAllString(string(content), -1), "\n")
			pod := strings.TrimSuffix(filepath.Base(file), ".yaml")
			// perch writes a manifest again when the old Pod has ended, so that the kubelet starts the new one at once. With a UID, only
			// a new image restarts a container.
			if command == old.command && (r.isStarting(m, pod) || strings.Contains(string(content), "\n  uid: ")) {
				old.writtenAt = info.ModTime()
				known[file] = old
				continue
			}
			isRollback := command != old.command && command == old.previousCommand && r.bed.LastPush().Before(old.writtenAt)
			etcd := known[filepath.Join(filepath.Dir(file), testbed.Etcd+".yaml")]
			isInterruption := pod == testbed.APIServer && command == old.command && info.ModTime().Sub(etcd.writtenAt) < interruptionDelay
			isRollback = isRollback || (isInterruption && etcd.isRollback)
			current := manifest{writtenAt: info.ModTime(), command: command, isRollback: isRollback}
			if !isRollback { // The write after a rollback is a retry.
				current.previousCommand = old.command
			}
			known[file] = current
			if !isFirst {
				r.recordWrite(m, pod, isRollback)
			}
		}
	}
}

// isStarting reports whether the runtime has started no container of a Pod since its manifest was replaced.
func (r *Recorder) isStarting(m *testbed.Machine, pod string) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.startingPods[m.Name+"/"+pod]
}

func (r *Recorder) recordWrite(m *testbed.Machine, pod string, isRollback bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.manifestEvents = append(r.manifestEvents, ManifestEvent{Machine: m, IsTemporary: !m.Runs(pod)})
	if !m.Runs(pod) {
		return
	}
	r.startingPods[m.Name+"/"+pod] = true
	verb := "replaced"
	if isRollback {
		verb = "restored"
	}
	r.bed.Timeline.Add(timeline.Manifest, "%s: %s is %s", m.Name, pod, verb)
	if service, isVital := findService(m, pod); isVital {
		r.pendingStops[service] = Stop{Service: service, Time: time.Now(), IsRollback: isRollback}
	}
}

func findService(m *testbed.Machine, pod string) (service Service, isVital bool) {
	kind, isVital := map[string]ServiceKind{testbed.Etcd: Member, testbed.APIServer: APIServer}[pod]
	return Service{m.Name, kind}, isVital && m.Runs(pod)
}

// RecordMaintenance records that perch has just admitted a machine to a reboot.
func (r *Recorder) RecordMaintenance(m *testbed.Machine) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, pod := range m.Pods() {
		if service, isVital := findService(m, pod); isVital {
			r.history.Stops = append(r.history.Stops, Stop{Service: service, Time: time.Now()})
		}
	}
}
