//go:build !race

// The race detector needs several times the memory that is bounded here.

package render

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

func TestAPatchThatCopiesWhatItHasCopiedTakesNoMoreMemoryThanAllowed(t *testing.T) {
	inItsOwnProcess(t)
	var patch strings.Builder
	patch.WriteString(`[{"op": "add", "path": "/metadata/annotations", "value": {"fill": "` + strings.Repeat("x", 1000) + `"}}`)
	for i := range 40 {
		fmt.Fprintf(&patch, `, {"op": "copy", "from": "/metadata/annotations", "path": "/metadata/annotations/c%d"}`, i)
	}
	tree := nested()
	tree["o/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [p.yaml]\npatches: [{target: {kind: Pod}, patch: '" + patch.String() + "]'}]\n")}
	patient := defaultLimits
	patient.timeout = 10 * time.Minute // else a busy machine ends it first
	_, err := renderer{limits: patient, run: newChildRunner(childCommand, patient)}.renderOverlays(context.Background(), tree, []string{"o"}, "cp-1")
	if err == nil || !strings.Contains(err.Error(), "more than 512 MiB of memory") {
		t.Errorf("got %v", err)
	}
}
