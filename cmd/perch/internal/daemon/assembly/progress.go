package assembly

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/state"
)

// progress shows the current step of a change: in the status at any time, and on a terminal as it happens.
type progress struct {
	store    *state.Store
	log      logrus.FieldLogger
	terminal bool

	mutex sync.Mutex // one step is recorded at a time

	nextFetchLine time.Time // when the download is shown next
	fetchShown    bool      // it was
}

// Shorter downloads are not shown, and longer ones this often.
const (
	fetchFirst = time.Second
	fetchEvery = 2 * time.Second
)

func newProgress(store *state.Store, log logrus.FieldLogger, out io.Writer) *progress {
	return &progress{store: store, log: log, terminal: terminal.IsTerminal(out)}
}

// say records a step. An error of the disk does not stop the change.
func (p *progress) say(step string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	record := state.Progress{Step: step, Since: time.Now().UTC().Truncate(time.Second)}
	p.store.SaveProgress(record) //nolint:errcheck // the log has what matters
	mayHang()
}

// fetch shows how far a long download of the repository has come, usually the first one.
func (p *progress) fetch(received, all int) {
	var step string
	switch now := time.Now(); {
	case received == 0:
		p.nextFetchLine, p.fetchShown = now.Add(fetchFirst), false
		return
	case received == all && p.fetchShown:
		step = fmt.Sprintf("fetched the %d objects of the repository; checking them", all)
	case now.Before(p.nextFetchLine):
		return
	default:
		step = fmt.Sprintf("fetching the repository: %d of %d objects, %d %%", received, all, 100*received/all)
		p.nextFetchLine, p.fetchShown = now.Add(fetchEvery), true
	}
	p.say(step)
	if p.terminal {
		p.log.Info(step)
	}
}

// image shows a pull: its beginning and its end in the log, its progress on a terminal.
func (p *progress) image(pull images.Progress) {
	p.say(pull.String())
	if pull.Done || pull.Since < time.Second || p.terminal {
		p.log.WithField("pod", pull.Pod).Info(pull.String())
	}
}
