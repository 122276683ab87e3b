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

// A kubelet that starts while its API server is down starts new Pods, but does not terminate any until it has reached
// the API server. Since Kubernetes 1.37, the Pods API reports this state. For older kubelets, perch records whether the
// API server in the kubelet's kubeconfig has been ready, during the kubelet's lifetime, for longer than the kubelet's
// retry interval. A staticPodURL must have responded for as long.

// minAPIServerUptime is how long an API server must be ready before the kubelet is assumed to have reached it. It
// covers the maximum backoff of client-go's reflector (tools/cache/reflector.go: 30 seconds, doubled by jitter).
const minAPIServerUptime = time.Minute

// apiServerContact tracks whether the kubelet has reached its API server.
type apiServerContact struct {
	// loaded is true once the state file has been read.
	loaded bool
	// connected is the process that is known to have reached its API server, or the zero value.
	connected kubelet.Process
	// saved is true if connected has been written to the state file.
	saved bool
	// candidate is the process that is currently being observed.
	candidate kubelet.Process
	// readySince is when the API server became continuously ready during the candidate's lifetime.
	readySince time.Time
}

// contactRecord is the format of the kubelet state file.
type contactRecord struct {
	kubelet.Process
	Connected bool `json:"proven"`
}

// ObserveKubelet records whether the kubelet has reached its API server since it started. It must be called on every
// poll, because older kubelets do not report this, and it cannot be determined once the API server is down.
func (n *Node) ObserveKubelet(ctx context.Context, installed render.Manifests) {
	n.config.Heartbeat()
	if !n.client.IsPodsAPISocketAbsent(ctx) && n.sources.canReportInitializing(ctx) {
		return
	}
	process, err := n.client.FindProcess()
	if err != nil {
		return
	}
	if !n.sources.updateContact(ctx, process, installed) {
		return
	}
	if err := n.sources.saveContact(process); err != nil {
		n.alert("failed to save the kubelet state file: %v", err)
	}
}

// updateContact probes the kubelet's sources, unless it is known to have reached them, and reports whether it has.
func (s *podSources) updateContact(ctx context.Context, process kubelet.Process, installed render.Manifests) bool {
	return s.hasReachedAPIServer(process) || s.recordAPIServerProbe(process, s.areSourcesAvailable(ctx, installed), time.Now())
}

// recordAPIServerProbe records one probe result and reports whether the process is now assumed to have reached its API
// server.
func (s *podSources) recordAPIServerProbe(process kubelet.Process, isReady bool, now time.Time) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	contact := &s.contact
	switch {
	case !isReady:
		contact.candidate = kubelet.Process{}
	case contact.candidate != process:
		contact.candidate = process
		contact.readySince = now
	case now.Sub(contact.readySince) >= minAPIServerUptime:
		contact.connected = process
		contact.saved = false
	}
	return contact.connected == process
}

// hasReachedAPIServer reports whether a kubelet process is known to have reached its API server.
func (s *podSources) hasReachedAPIServer(process kubelet.Process) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.contact.loaded && s.config.KubeletStateFile != "" {
		var stored contactRecord
		data, err := os.ReadFile(s.config.KubeletStateFile)
		isValid := err == nil && json.Unmarshal(data, &stored) == nil
		if isValid && stored.Connected {
			s.contact.connected = stored.Process
			s.contact.saved = true
		}
	}
	s.contact.loaded = true
	return s.contact.connected == process
}

// saveContact writes the state file unless it is up to date. The file is meaningful only until the next boot.
func (s *podSources) saveContact(process kubelet.Process) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.config.KubeletStateFile == "" || s.contact.saved {
		return nil
	}
	err := durable.WriteJSONNoSync(s.config.KubeletStateFile, contactRecord{Process: process, Connected: true})
	s.contact.saved = err == nil
	return err
}

// hasRecordedContact reports whether the running kubelet is known to have reached its API server.
func (s *podSources) hasRecordedContact() bool {
	process, err := s.client.FindProcess()
	return err == nil && s.hasReachedAPIServer(process)
}
