package traffic

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

const (
	verdictInterval = 5 * time.Second
	// minOutage saves the CPU time of verdicts that no check would read.
	minOutage = 90 * time.Second
)

// sampleVerdicts asks the control-plane nodes in turn during an outage, because their command also works without the endpoint.
// A command that fails claims nothing.
func (r *Recorder) sampleVerdicts(ctx context.Context) {
	machines := r.bed.FindMachines(testbed.APIServer)
	var shown string
	for i := 0; wait.Sleep(ctx, verdictInterval); i++ {
		if r.CheckServices(time.Now().Add(-minOutage)) == nil {
			continue
		}
		verdict, err := readVerdict(ctx, machines[i%len(machines)])
		if err != nil {
			continue
		}
		r.mutex.Lock()
		r.history.Verdicts = append(r.history.Verdicts, verdict)
		r.mutex.Unlock()
		if text := verdict.State + ": " + verdict.Reason; text != shown {
			r.bed.Timeline.AddAt(verdict.Time, timeline.Verdict, "%s", text)
			shown = text
		}
	}
}

func readVerdict(ctx context.Context, m *testbed.Machine) (Verdict, error) {
	var report struct{ Verdict Verdict }
	start := time.Now()
	err := m.Query(ctx, "perch fleet status -o json", &report)
	report.Verdict.Time = start
	return report.Verdict, err
}
