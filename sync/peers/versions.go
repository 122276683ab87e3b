package peers

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/version"
)

// maxVersionBytes limits the response from /version, which has about 400 bytes.
const maxVersionBytes = 4 << 10

// ServerVersion holds the minor versions, such as "1.36", that the API server of a peer reports. They are not validated.
type ServerVersion struct {
	Peer string
	// Emulated is the version of the binary if the API server emulates no other.
	Emulated string
	// MinCompatibility is empty unless it has been raised from its default to the emulated version.
	MinCompatibility string
}

// ReadVersions asks the API servers of the peers for their versions. It omits those that do not respond, deny anonymous
// requests, or are older than 1.33 and so do not report their emulated version. Like the probes, it does not verify
// certificates, so the result must only be used to refuse a change.
func (t *Tracker) ReadVersions(ctx context.Context, installed []*corev1.Pod) []ServerVersion {
	t.Observe(ctx, installed)
	t.config.Heartbeat()
	versions := make([]ServerVersion, len(t.record.Peers))
	var requests sync.WaitGroup
	for i, p := range t.record.Peers {
		if p.LastReadyURL != "" {
			requests.Go(func() { versions[i] = t.readVersion(ctx, p) })
		}
	}
	requests.Wait()
	return slices.DeleteFunc(versions, func(v ServerVersion) bool { return v.Emulated == "" })
}

// Count returns the number of other control-plane nodes, whether or not their API servers respond.
func (t *Tracker) Count(ctx context.Context, installed []*corev1.Pod) int {
	t.Observe(ctx, installed)
	return len(t.record.Peers)
}

// readVersion returns the zero value if the version is unknown.
func (t *Tracker) readVersion(ctx context.Context, p peer) ServerVersion {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.LastReadyURL+"/version", nil)
	if err != nil {
		return ServerVersion{}
	}
	response, err := t.client.Do(request)
	if err != nil {
		return ServerVersion{}
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	var info version.Info
	if json.NewDecoder(io.LimitReader(response.Body, maxVersionBytes)).Decode(&info) != nil || info.EmulationMinor == "" {
		return ServerVersion{}
	}
	found := ServerVersion{Peer: p.Name, Emulated: info.EmulationMajor + "." + info.EmulationMinor}
	if info.MinCompatibilityMinor == info.EmulationMinor {
		found.MinCompatibility = found.Emulated
	}
	return found
}
