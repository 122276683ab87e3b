package assembly

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/state"
)

func TestALongDownloadShowsItsProgress(t *testing.T) {
	for _, c := range []struct {
		name     string
		object   time.Duration
		terminal bool
		logged   []string
		status   string
	}{
		{"a short one is not worth a word", time.Millisecond, true, nil, ""},
		{"a long one is told to a terminal", 700 * time.Millisecond, true,
			[]string{"fetching the repository: 2 of 4 objects (50%)", "fetched 4 objects; verifying them"}, "fetched 4 objects; verifying them"},
		{"a log stays as it is", 700 * time.Millisecond, false, nil, "fetched 4 objects; verifying them"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			store, err := state.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close() //nolint:errcheck // the test is over
			synctest.Test(t, func(t *testing.T) {
				var out bytes.Buffer
				log := logrus.New()
				log.SetOutput(&out)
				p := &progressReporter{store: store, log: log, isTerminal: c.terminal}
				for received := range 5 {
					p.reportFetch(received, 4)
					time.Sleep(c.object)
				}
				for _, line := range c.logged {
					if !strings.Contains(out.String(), line) {
						t.Errorf("%q is not said in\n%s", line, &out)
					}
				}
				if lines := strings.Count(out.String(), "\n"); lines != len(c.logged) {
					t.Errorf("%d lines, want %d:\n%s", lines, len(c.logged), &out)
				}
				step := ""
				if now := state.ReadProgress(dir); now != nil {
					step = now.Step
				}
				if step != c.status {
					t.Errorf("the status says %q, want %q", step, c.status)
				}
			})
		})
	}
}
