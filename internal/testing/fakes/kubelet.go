package fakes

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// These constants are the durations of events on a simulated node.
const (
	// terminationDelay is how long a Pod takes to terminate.
	terminationDelay = 2 * time.Second
	// requeueDelay is when the kubelet retries a Pod that waits for its predecessor.
	requeueDelay     = 12 * time.Second
	startupDelay     = 5 * time.Second
	slowStartupDelay = time.Minute
)

// BehaviorVariable is the environment variable of a Pod's first container that selects the Pod's behavior: "slow",
// CannotLead, or any value that ends in "bad". A Pod with any other value becomes healthy. The registry in the image name can select it
// too, as in v2-bad.example.com.
const BehaviorVariable = "BEHAVES"

// TruncatedManifest is the content of a manifest that a manual edit has broken.
const TruncatedManifest = "apiVersion: v1\nkind: Pod\nmetadata: {"

// Kubelet is a fake kubelet and container runtime that runs the Pods in a manifest directory.
type Kubelet struct {
	// CheckDependencies, if not nil, returns an error if a dependency of a Pod, such as etcd, keeps it from being
	// healthy.
	CheckDependencies func(render.Manifest) error
	// Election, if not nil, is the leader election in which the node's controller manager takes part.
	Election *Election
	// ExtraDelay is added to each wait. It must differ between nodes, because the order of simultaneous events is not
	// deterministic.
	ExtraDelay time.Duration
	// SandboxDelay is how long each sandbox takes, and PodNetworkDelay is added unless it uses the host's network.
	SandboxDelay, PodNetworkDelay time.Duration
	// CannotCreate, if not nil, reports whether the creation of a temporary container fails.
	CannotCreate func(corev1.Container) bool
	// HasUniqueInodes is true if the file system never reuses an inode number. Only new files are then read.
	HasUniqueInodes bool

	// changes counts the changes of the manifest directory.
	changes atomic.Int64

	mutex sync.Mutex
	// dir is the manifest directory.
	dir            string
	files          map[string]cachedFile
	pods           map[string]*pod
	isStopped      bool
	isShuttingDown bool
	// isStale is true if the manifest directory has changed since it was last read.
	isStale    bool
	violations []string
	// images holds the digests of the manifests whose images are on the node.
	images map[string]bool
	// latePulls lists the files of Pods that were started before their images were pulled.
	latePulls []string
	// collectedAt is when CollectImages was last called.
	collectedAt time.Time
	// port is the only host port, which all Pods that declare a port compete for.
	port hostPort
	// mirrorCount is the number of mirror Pods that have been created.
	mirrorCount int
	// mirrorDeletedAt holds, by file, when the mirror Pod was last deleted.
	mirrorDeletedAt map[string]time.Time
	// terminating lists the sandboxes that may still be running.
	terminating []sandbox

	normalPod normalPod

	// temporaryPods holds the Pods of rehearsals, by file.
	temporaryPods map[string]*temporaryPod
	// admitted lists the temporary Pods that TakeTemporaryPods has not returned yet.
	admitted      render.Manifests
	impairment    Impairment
	impairedUntil time.Time
	// noSandboxUntil is the end of the period in which no new Pod starts.
	noSandboxUntil time.Time

	activePulls       int
	registryDownUntil time.Time
	// brokenUntil is the end of an outage that makes Pods unhealthy regardless of their manifests.
	brokenUntil time.Time
	// brokenFile limits that outage to one Pod. If it is empty, all Pods are affected.
	brokenFile string
}

// hostPort is a port of the node.
type hostPort struct {
	// owner is the file of the Pod that holds the port, or held it last.
	owner string
	// releasedAt is when the owner has terminated. It is zero while the owner is running.
	releasedAt time.Time
}

// isFreeFor reports whether the Pod in a file can take the port.
func (p hostPort) isFreeFor(file string, now time.Time) bool {
	isReleased := !p.releasedAt.IsZero() && !now.Before(p.releasedAt)
	return p.owner == "" || p.owner == file || isReleased
}

// cachedFile is a file of the manifest directory as it was last read.
type cachedFile struct {
	fs.FileInfo
	content string
}

type pod struct {
	render.Manifest
	uid string
	// containerManifest is the manifest from which the container was created.
	containerManifest render.Manifest
	// isUpdatedInPlace is true if the container has replaced another one in the same Pod.
	isUpdatedInPlace       bool
	content                string
	startsAt               time.Time
	predecessorEndsAt      time.Time
	predecessorServesUntil time.Time
	// isRejected is true if the port was in use. The kubelet never retries such a Pod (kubernetes#138391).
	isRejected bool
	mirror     mirror
	// crashes counts the exits of the container, which is not restarted before restartsAt.
	crashes    int32
	restartsAt time.Time
}

// hasHostPort reports whether the Pod needs the host port.
func (p *pod) hasHostPort() bool { return len(p.Pod.Spec.Containers[0].Ports) > 0 }

// BackupSuffix marks a manual copy of a manifest. The fake ignores such copies; a real kubelet runs either the copy or
// the original.
const BackupSuffix = ".bak"

// NewKubelet returns a running kubelet for a manifest directory.
func NewKubelet(dir string) *Kubelet {
	return &Kubelet{
		dir:             dir,
		files:           map[string]cachedFile{},
		pods:            map[string]*pod{},
		temporaryPods:   map[string]*temporaryPod{},
		images:          map[string]bool{},
		mirrorDeletedAt: map[string]time.Time{},
		isStale:         true,
	}
}

// NotifyChange must be called after each change of the manifest directory.
func (k *Kubelet) NotifyChange() {
	k.changes.Add(1)
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.isStale = true
}

// CountChanges returns how often NotifyChange has been called.
func (k *Kubelet) CountChanges() int64 { return k.changes.Load() }

// SetDir switches to a copy of the manifest directory without restarting any Pod.
func (k *Kubelet) SetDir(dir string) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.dir = dir
	k.isStale = true
}

// SetStopped stops or starts the kubelet. Its Pods keep running.
func (k *Kubelet) SetStopped(stopped bool) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	if k.isStopped && !stopped {
		// A restarted kubelet has no record of earlier Pods.
		k.port = hostPort{}
	}
	k.isStopped = stopped
}

// Shutdown terminates all Pods, as during a node shutdown, until Reboot is called.
func (k *Kubelet) Shutdown() {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.isShuttingDown = true
}

// Reboot restarts all Pods.
func (k *Kubelet) Reboot() {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.isShuttingDown = false
	clear(k.pods)
	clear(k.temporaryPods)
	k.isStale = true
	k.port = hostPort{}
	k.syncPods()
}

// Break makes the Pod in a file unhealthy for the given time, regardless of its manifest. An empty file name affects
// all Pods, as a hanging disk would.
func (k *Kubelet) Break(file string, duration time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.brokenFile = file
	k.brokenUntil = time.Now().Add(duration)
}

// DisableRegistry makes image pulls fail for the given time.
func (k *Kubelet) DisableRegistry(duration time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.registryDownUntil = time.Now().Add(duration)
}

// RegistryDownUntil returns the end of the last registry outage.
func (k *Kubelet) RegistryDownUntil() time.Time {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.registryDownUntil
}

// IsBusy reports whether images are being pulled or the node is shutting down.
func (k *Kubelet) IsBusy() bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.activePulls > 0 || k.isShuttingDown
}

func (k *Kubelet) addActivePulls(delta int) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.activePulls += delta
}

// BrokenUntil returns the end of the last outage that Break has caused.
func (k *Kubelet) BrokenUntil() time.Time {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.brokenUntil
}

// TakeLatePulls returns the files of the Pods that had to wait for their images since the last call.
func (k *Kubelet) TakeLatePulls() []string {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	files := k.latePulls
	k.latePulls = nil
	return files
}

// CountStaticPods returns the number of static Pods that the kubelet runs, without temporary ones.
func (k *Kubelet) CountStaticPods() int {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	return len(k.pods)
}

// Violations returns the problems that the kubelet has found in the manifest directory, such as invalid or duplicate
// manifests.
func (k *Kubelet) Violations() []string {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	return k.violations
}

// syncPods reconciles the Pods with the manifest directory. The mutex must be held.
func (k *Kubelet) syncPods() {
	if k.isStopped || !k.isStale {
		return
	}
	k.isStale = false
	entries, err := os.ReadDir(k.dir)
	if err != nil {
		k.violations = append(k.violations, err.Error())
		return
	}
	now := time.Now()
	present := map[string]bool{}
	fileByPod := map[string]string{}
	// A real kubelet sees simultaneous changes in any order, so a port that this pass releases is not free yet.
	portBefore := k.port
	for _, entry := range entries {
		file := entry.Name()
		if strings.HasPrefix(file, ".") || strings.HasSuffix(file, BackupSuffix) {
			continue
		}
		content, err := k.readFile(entry)
		if err != nil {
			continue // The file has just been removed.
		}
		if content == TruncatedManifest {
			continue // A real kubelet logs the error and terminates the Pod.
		}
		present[file] = true
		if strings.HasSuffix(file, manifestdir.RehearsalExtension) {
			if k.temporaryPods[file] == nil {
				if err := k.startTemporaryPod(file, content, now); err != nil {
					k.violations = append(k.violations, err.Error())
				}
			}
			continue
		}
		if old := k.pods[file]; old == nil || old.content != content {
			if err := k.applyManifest(file, content, portBefore, now); err != nil {
				k.violations = append(k.violations, err.Error())
				continue
			}
		}
		name := k.pods[file].String()
		if other := fileByPod[name]; other != "" {
			k.violations = append(k.violations, fmt.Sprintf("%s and %s both define Pod %s", other, file, name))
		}
		fileByPod[name] = file
	}
	maps.DeleteFunc(k.temporaryPods, func(file string, _ *temporaryPod) bool { return !present[file] })
	for file := range k.pods {
		if !present[file] {
			k.releasePort(file, now)
			k.terminatePod(k.pods[file], now)
			delete(k.pods, file)
		}
	}
}

// applyManifest starts, replaces or updates the Pod of a new or changed file.
func (k *Kubelet) applyManifest(file, content string, portBefore hostPort, now time.Time) error {
	manifest, err := Parse(file, []byte(content))
	if err != nil {
		return err
	}
	old := k.pods[file]
	next := &pod{Manifest: manifest, uid: computeUID(manifest, content), containerManifest: manifest, content: content, startsAt: now}
	switch {
	case old == nil:
	case old.uid == next.uid:
		next.updateInPlace(old, now)
	case now.Before(old.predecessorEndsAt):
		// The new Pod waits for the same predecessor as the old one.
		next.predecessorEndsAt = old.predecessorEndsAt
		next.predecessorServesUntil = old.predecessorServesUntil
		next.startsAt = old.predecessorEndsAt.Add(requeueDelay)
	case now.Before(old.startsAt) && !old.isUpdatedInPlace:
		// The predecessor has terminated and the old Pod never started, so the new Pod starts at once.
	default:
		next.predecessorEndsAt = now.Add(terminationDelay)
		next.startsAt = now.Add(terminationDelay + requeueDelay)
		if old.checkStarted() == nil {
			next.predecessorServesUntil = now.Add(terminationDelay / 2)
		}
	}
	if old == nil || old.uid != next.uid {
		next.startsAt = k.delayUntilSandbox(manifest.Pod.Spec, next.startsAt)
		k.releasePort(file, now)
		k.terminatePod(old, now)
	}
	k.assignMirror(next, old, now)
	if next.hasHostPort() && !next.isRejected {
		next.isRejected = !portBefore.isFreeFor(file, now)
		if !next.isRejected {
			k.port = hostPort{owner: file}
		}
	}
	if !k.images[manifest.Digest] {
		k.latePulls = append(k.latePulls, file)
	}
	k.pods[file] = next
	k.images[manifest.Digest] = true
	return nil
}

func (k *Kubelet) readFile(entry fs.DirEntry) (string, error) {
	info, err := entry.Info()
	if err != nil {
		return "", err
	}
	cached, isCached := k.files[entry.Name()]
	isUnchanged := isCached && k.HasUniqueInodes && os.SameFile(cached.FileInfo, info)
	if isUnchanged {
		return cached.content, nil
	}
	content, err := os.ReadFile(filepath.Join(k.dir, entry.Name()))
	if err == nil {
		k.files[entry.Name()] = cachedFile{info, string(content)}
	}
	return string(content), err
}

// releasePort releases the host port if the Pod in the file holds it.
func (k *Kubelet) releasePort(file string, now time.Time) {
	if k.port.owner == file && k.port.releasedAt.IsZero() {
		k.port.releasedAt = now.Add(terminationDelay)
	}
}
