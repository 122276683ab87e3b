//go:build bench

package bench

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/test/framework/gitrig"
)

const sourceNode = "edge-1"

// sourceFleet gives the node one Pod, which no commit changes: what is measured is the source, and rendering once.
var sourceFleet = map[string]string{
	"perch.yaml": `apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: overlays/edge
  nodeNames: ["edge-*"]
`,
	"overlays/edge/kustomization.yaml": `apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [haproxy.yaml]
images: [{name: docker.io/library/haproxy, newTag: v1}]
`,
	"overlays/edge/haproxy.yaml": haproxy,
}

// origin is a repository, and one way to it.
type origin struct {
	*gitrig.History
	url  string
	wire *gittest.TrafficCounter
}

func newOrigin(b *testing.B, manifests int) *origin {
	b.Helper()
	return &origin{History: gitrig.NewHistory(b, manifests, sourceFleet)}
}

func (o *origin) overHTTP(*testing.B) { o.url, o.wire = o.Serve("127.0.0.1") }

// overSSH also lets everything that a benchmark starts from now on into the server.
func (o *origin) overSSH(b *testing.B) {
	before := environment
	var more []string
	o.url, o.wire, more = gitrig.ServeSSH(b, o.Repo)
	environment = append(before[:len(before):len(before)], more...)
	b.Cleanup(func() { environment = before })
}

// clone is what git and the loop fetch into.
func clone(b *testing.B, url string) string {
	b.Helper()
	dir := filepath.Join(b.TempDir(), "clone")
	git(b, b.TempDir(), "clone", "-q", url, dir)
	return dir
}

// over measures so many times of something that happens within f: milliseconds of the clock, and bytes and connections
// on the wire. f returns the processor time that it took.
func (o *origin) over(times int, f func() time.Duration) turn {
	n := float64(times)
	bytes, connections, began := o.wire.Bytes(), o.wire.Connections(), time.Now()
	worked := f()
	return turn{
		wallMS: milliseconds(time.Since(began)) / n, cpuMS: milliseconds(worked) / n,
		wireBytes: float64(o.wire.Bytes()-bytes) / n, wireConnections: float64(o.wire.Connections()-connections) / n,
	}
}

// The units of the source's figures.
const (
	wallMS          = "wall-ms"
	cpuMS           = "cpu-ms"
	wireBytes       = "bytes"
	wireConnections = "connections"
	peakMiB         = "peak-MiB"
	growthMiB       = "growth-MiB"
	largestMiB      = "largest-MiB"
)
