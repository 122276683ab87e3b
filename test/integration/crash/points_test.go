//go:build crash

package crash

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// point is one disturbance of a scenario.
type point struct {
	name string
	try  func(*rig) error
}

// spread returns at most so many calls, evenly spread.
func spread(calls []tracer.Call, most int) []tracer.Call {
	var some []tracer.Call
	stride := (len(calls) + most - 1) / most
	for i := 0; i < len(calls); i += stride {
		some = append(some, calls[i])
	}
	return some
}

// shownFailures bounds what one defect prints: it fails at many points.
const shownFailures = 5

// each tries all points, each on a rig that nobody else uses meanwhile, and reports how many held.
func each(t *testing.T, scenario, pass string, rigs []*rig, points []point) {
	t.Helper()
	began := time.Now()
	queue := make(chan point)
	failures := make(chan string, len(points))
	var workers sync.WaitGroup
	for _, r := range rigs {
		workers.Go(func() {
			for p := range queue {
				if err := p.try(r); err != nil {
					failures <- fmt.Sprintf("%s, %s, %s: %v", scenario, pass, p.name, err)
				}
			}
		})
	}
	for _, p := range points {
		queue <- p
	}
	close(queue)
	workers.Wait()
	close(failures)
	failed := len(failures)
	shown := 0
	for failure := range failures {
		if shown++; shown <= shownFailures {
			t.Error(failure)
		}
	}
	if failed > shownFailures {
		t.Errorf("%s, %s: and %d more", scenario, pass, failed-shownFailures)
	}
	report.add(scenario, pass, len(points)-failed, len(points), time.Since(began))
}

// table is what the matrix prints at its end.
type table struct{ lines []string }

var report table

func (r *table) add(scenario, pass string, held, points int, took time.Duration) {
	r.lines = append(r.lines, fmt.Sprintf("%s\t%s\t%d/%d\t%.0f s", scenario, pass, held, points, took.Seconds()))
}

func (r *table) print() {
	if len(r.lines) == 0 {
		return
	}
	writer := tabwriter.NewWriter(os.Stdout, 0, 8, 3, ' ', 0)
	fmt.Fprintf(writer, "scenario\tdisturbance\theld/points\ttook\n%s\n", strings.Join(r.lines, "\n")) //nolint:errcheck // standard output
	writer.Flush()                                                                                     //nolint:errcheck // the same
}
