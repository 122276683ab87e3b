package fakes

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/render"
)

// How long things take on a simulated node.
const (
	ending   = 2 * time.Second  // of a Pod
	requeue  = 12 * time.Second // until the kubelet looks again at a Pod that waits for its predecessor
	starting = 5 * time.Second
	slowly   = time.Minute
)

// Behaves is the environment variable of a Pod's first container that says how the Pod fares: bad or slow. Any other becomes healthy. The image says it as
// well, by the name of its registry: v2-bad.example.com.
const Behaves = "BEHAVES"

// Half is what is left of a manifest that somebody has broken by hand.
const Half = "apiVersion: v1\nkind: Pod\nmetadata: {"

// Kubelet runs the Pods of a folder.
type Kubelet struct {
	// Needs says what besides itself keeps a Pod from being healthy, like an etcd that it stores in. Nil: nothing does.
	Needs func(render.Manifest) error
	// Slower is by how much longer each thing takes than on other machines: else two of them do something at the very same moment, and it is by chance who is first.
	Slower time.Duration
	// Inodes says that each file of the folder has one that no other has had. Then only those are read that are new.
	Inodes bool

	changes atomic.Int64 // of the folder

	mutex      sync.Mutex
	dir        string // staticPodPath
	files      map[string]file
	pods       map[string]*pod
	off        bool
	leaving    bool // the machine shuts down
	stale      bool // the folder has changed since it was read
	mistakes   []string
	images     map[string]bool      // that are on the machine, by the digest of a Pod that needs them
	pulled     []string             // files of Pods that were started before their images were there
	port       port                 // the one that Pods take which take any
	mirrored   int                  // how many mirror Pods it has made
	unmirrored map[string]time.Time // when somebody has last deleted that of a file
	ended      []sandbox            // of Pods that may not have ended yet

	normalPod normalPod

	pulling    int       // how many ask for images now
	noImages   time.Time // until when none can be had
	broken     time.Time // until when Pods are unhealthy, whatever is in them
	brokenFile string    // of the only one; empty: all are
}

// port is one of the machine's.
type port struct {
	of    string    // the file of the Pod that has it, or had it
	until time.Time // when that one has ended; zero: it runs
}

// freeFor reports whether the Pod of a file can have it.
func (p port) freeFor(file string, now time.Time) bool {
	return p.of == "" || p.of == file || !p.until.IsZero() && !now.Before(p.until)
}

// file is one of the folder as it was read last.
type file struct {
	fs.FileInfo
	content string
}

type pod struct {
	render.Manifest
	uid     string
	made    render.Manifest // what its container was made of
	updated bool            // that container took the place of another one
	content string
	started time.Time
	before  time.Time // when its predecessor has ended
	serves  time.Time // until when that one answers still
	refused bool      // its port was taken: the kubelet does not look at it again (kubernetes#138391)
	mirror  mirror
}

// takesPort reports whether the Pod takes the port.
func (p *pod) takesPort() bool { return len(p.Pod.Spec.Containers[0].Ports) > 0 }

// Backup is how the name of a copy ends that somebody has left beside a manifest. The real kubelet runs one of the two.
const Backup = ".bak"

// NewKubelet starts one.
func NewKubelet(dir string) *Kubelet {
	return &Kubelet{dir: dir, files: map[string]file{}, pods: map[string]*pod{}, images: map[string]bool{}, unmirrored: map[string]time.Time{}, stale: true}
}

// NotifyChange is to be called after each change of the folder.
func (k *Kubelet) NotifyChange() {
	k.changes.Add(1)
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.stale = true
}

// Changes is how many it was told of.
func (k *Kubelet) Changes() int64 { return k.changes.Load() }

// Follow has it read another folder, whose Pods are the same.
func (k *Kubelet) Follow(dir string) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.dir, k.stale = dir, true
}

// Stop stops the kubelet, and leaves its Pods running.
func (k *Kubelet) Stop(off bool) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	if k.off && !off {
		k.port = port{} // it knows of no Pod from before
	}
	k.off = off
}

// Shutdown has the kubelet end all Pods, since the machine shuts down. That lasts until Reboot.
func (k *Kubelet) Shutdown() {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.leaving = true
}

// Reboot ends all Pods and starts them anew.
func (k *Kubelet) Reboot() {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.leaving = false
	clear(k.pods)
	k.stale, k.port = true, port{}
	k.observe()
}

// Break has the Pod of a file be unhealthy for a while, whatever is in it. Without a file all Pods on the machine are: its disk hangs, or something else that all of them need.
func (k *Kubelet) Break(file string, lasts time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.brokenFile, k.broken = file, time.Now().Add(lasts)
}

// NoImages takes the registry away for a while.
func (k *Kubelet) NoImages(lasts time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.noImages = time.Now().Add(lasts)
}

// NoImagesUntil is when that ends or has ended.
func (k *Kubelet) NoImagesUntil() time.Time {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.noImages
}

// IsBusy reports whether somebody waits for images, or the machine shuts down.
func (k *Kubelet) IsBusy() bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.pulling > 0 || k.leaving
}

func (k *Kubelet) pulls(more int) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.pulling += more
}

// BrokenUntil is when that ends or has ended.
func (k *Kubelet) BrokenUntil() time.Time {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.broken
}

// Pulled returns the files of Pods that have waited for their images since it was asked last.
func (k *Kubelet) Pulled() []string {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	pulled := k.pulled
	k.pulled = nil
	return pulled
}

// Pods is how many it runs.
func (k *Kubelet) Pods() int {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	return len(k.pods)
}

// Mistakes are what it has met in its folder that no kubelet should.
func (k *Kubelet) Mistakes() []string {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.observe()
	return k.mistakes
}

// observe brings the Pods up to date with the folder.
func (k *Kubelet) observe() {
	if k.off || !k.stale {
		return
	}
	k.stale = false
	entries, err := os.ReadDir(k.dir)
	if err != nil {
		k.mistakes = append(k.mistakes, err.Error())
		return
	}
	now, there, names := time.Now(), map[string]bool{}, map[string]string{}
	taken := k.port // as it was: of what changes at the same moment nobody can say what the kubelet sees first
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || strings.HasSuffix(entry.Name(), Backup) {
			continue
		}
		content, err := k.read(entry)
		if err != nil {
			continue // it was removed just now
		}
		if content == Half {
			continue // the real one logs it, and ends the Pod
		}
		there[entry.Name()] = true
		old := k.pods[entry.Name()]
		if old == nil || old.content != content {
			manifest, err := Parse(entry.Name(), []byte(content))
			if err != nil {
				k.mistakes = append(k.mistakes, err.Error())
				continue
			}
			next := &pod{Manifest: manifest, uid: uidOf(manifest, content), made: manifest, content: content, started: now}
			switch {
			case old == nil:
			case old.uid == next.uid:
				next.updates(old, now)
			case now.Before(old.before): // it waits for the same one
				next.before, next.started, next.serves = old.before, old.before.Add(requeue), old.serves
			case now.Before(old.started) && !old.updated: // the other one has ended, and this one is looked at anew
			default:
				next.before, next.started = now.Add(ending), now.Add(ending+requeue)
				if old.up() == nil {
					next.serves = now.Add(ending / 2)
				}
			}
			if old == nil || old.uid != next.uid {
				k.frees(entry.Name(), now)
				k.ends(old, now)
			}
			k.mirrors(next, old, now)
			if next.takesPort() && !next.refused {
				if next.refused = !taken.freeFor(entry.Name(), now); !next.refused {
					k.port.of, k.port.until = entry.Name(), time.Time{}
				}
			}
			if !k.images[manifest.Digest] {
				k.pulled = append(k.pulled, entry.Name())
			}
			k.pods[entry.Name()], k.images[manifest.Digest] = next, true
			old = next
		}
		if twice := names[old.String()]; twice != "" {
			k.mistakes = append(k.mistakes, fmt.Sprintf("%s and %s are both Pod %s", twice, entry.Name(), old))
		}
		names[old.String()] = entry.Name()
	}
	for file := range k.pods {
		if !there[file] {
			k.frees(file, now)
			k.ends(k.pods[file], now)
			delete(k.pods, file)
		}
	}
}

func (k *Kubelet) read(entry fs.DirEntry) (string, error) {
	info, err := entry.Info()
	if err != nil {
		return "", err
	}
	if before, is := k.files[entry.Name()]; is && k.Inodes && os.SameFile(before.FileInfo, info) {
		return before.content, nil
	}
	content, err := os.ReadFile(filepath.Join(k.dir, entry.Name()))
	if err == nil {
		k.files[entry.Name()] = file{info, string(content)}
	}
	return string(content), err
}

// frees has the Pod of a file give the port back, if it has it.
func (k *Kubelet) frees(file string, now time.Time) {
	if k.port.of == file && k.port.until.IsZero() {
		k.port.until = now.Add(ending)
	}
}
