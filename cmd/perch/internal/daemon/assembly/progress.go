package assembly

import (
	"fmt"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// fetchProgressDelay is how long a fetch must take before its progress is reported.
	fetchProgressDelay = time.Second
	// fetchProgressInterval is the time between further reports.
	fetchProgressInterval = 2 * time.Second
)

// progressReporter records the current step of a change for the status, and logs progress if the log is a terminal.
type progressReporter struct {
	store      *state.Store
	log        logrus.FieldLogger
	isTerminal bool

	mutex sync.Mutex // The mutex serializes the writes of recordStep.

	nextFetchReport  time.Time
	hasReportedFetch bool
}

// recordStep saves the current step. A disk error does not stop the change.
func (p *progressReporter) recordStep(step string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	record := state.Progress{Step: step, Since: state.Now()}
	p.store.SaveProgress(record) //nolint:errcheck // The important steps are also logged.
	hangIfRequested(step)
}

// reportFetch reports the progress of a slow fetch, which is usually the first one.
func (p *progressReporter) reportFetch(received, total int) {
	var step string
	switch now := time.Now(); {
	case received == 0:
		p.nextFetchReport = now.Add(fetchProgressDelay)
		p.hasReportedFetch = false
		return
	case received == total && p.hasReportedFetch:
		step = fmt.Sprintf("fetched %d objects; verifying them", total)
	case now.Before(p.nextFetchReport):
		return
	default:
		step = fmt.Sprintf("fetching the repository: %d of %d objects (%d%%)", received, total, 100*received/total)
		p.nextFetchReport = now.Add(fetchProgressInterval)
		p.hasReportedFetch = true
	}
	p.recordStep(step)
	if p.isTerminal {
		p.log.Info(step)
	}
}

// reportPull reports the progress of an image pull. Its start and end are always logged, and the steps in between only
// to a terminal.
func (p *progressReporter) reportPull(pull images.Progress) {
	p.recordStep(pull.String())
	isStartOrEnd := pull.Done || pull.Elapsed < time.Second
	if isStartOrEnd || p.isTerminal {
		p.log.WithField("pod", pull.Pod).Info(pull.String())
	}
}

// stepReporter implements rollout.Progress.
type stepReporter struct{ node *Node }

func (s stepReporter) ReportStep(step string) {
	s.node.progress.recordStep(step)
	s.node.Agent.PublishProgress()
}

func (s stepReporter) ReportActivity(activity status.Activity) {
	if s.node.cluster != nil {
		s.node.cluster.ReportActivity(activity)
	}
}
