package health

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// A kubelet that was started while its API server is away starts new Pods but ends none until it has reached it. From
// Kubernetes 1.37 its Pods API says so. For an older one perch remembers whether it has been seen beside an API server
// that answered, for longer than the kubelet waits between two tries.

// provingTime is how long an API server has to have answered until a kubelet counts as having reached it: more than
// client-go's reflector waits between two tries (tools/cache/reflector.go: 30 s, doubled by jitter).
const provingTime = time.Minute

// memory is what is known about one kubelet process.
type memory struct {
	read     bool
	proven   kubelet.Process // has reached its API server; zero: none
	saved    bool            // and the file says so
	watching kubelet.Process // may be proven next
	since    time.Time       // its API server has answered at every notice since then
}

type record struct {
	kubelet.Process
	Proven bool `json:"proven"`
}

// Notice is called at every poll. It finds out whether the kubelet has reached its API server since it started. An older kubelet does not say that, and
// it cannot be found out once the API server is down.
func (n *Node) Notice(ctx context.Context, inPlace render.Manifests) {
	n.config.Alive()
	if !n.client.IsPodsAPISocketAbsent(ctx) {
		return // its Pods API says so itself
	}
	running, err := n.client.FindProcess()
	if err != nil {
		return
	}
	if !n.isProven(running) {
		url := n.apiServerURL(inPlace)
		answers := url != "" && apiServerReady(ctx, url) == nil
		if !n.note(running, answers, time.Now()) {
			return
		}
	}
	if err := n.save(running); err != nil {
		n.alert("what is known about the kubelet cannot be kept for the next start of perch: %v", err)
	}
}

// note takes one observation and reports whether the process is proven by now.
func (n *Node) note(running kubelet.Process, answers bool, now time.Time) bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	m := &n.memory
	switch {
	case !answers:
		m.watching = kubelet.Process{}
	case m.watching != running:
		m.watching, m.since = running, now
	case now.Sub(m.since) >= provingTime:
		m.proven, m.saved = running, false
	}
	return m.proven == running
}

// isProven reports whether a kubelet is known to have reached its API server.
func (n *Node) isProven(running kubelet.Process) bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if !n.memory.read && n.config.Memory != "" {
		var remembered record
		data, err := os.ReadFile(n.config.Memory)
		if err == nil && json.Unmarshal(data, &remembered) == nil && remembered.Proven {
			n.memory.proven, n.memory.saved = remembered.Process, true
		}
	}
	n.memory.read = true
	return n.memory.proven == running
}

// save replaces the file if it says something else. It is of use only until the next boot.
func (n *Node) save(proven kubelet.Process) error {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.config.Memory == "" || n.memory.saved {
		return nil
	}
	err := durable.WriteAdvisory(n.config.Memory, record{proven, true})
	n.memory.saved = err == nil
	return err
}

// initialising returns ErrInitialising if an older kubelet may still be waiting for its API server: that does not answer, and the kubelet is not known
// to have reached it. Answer is what asking that API server has returned.
func (n *Node) initialising(answer error) error {
	if answer == nil {
		return nil
	}
	if running, err := n.client.FindProcess(); err == nil && n.isProven(running) {
		return nil
	}
	return ErrInitialising
}
