package drill

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressWatch_CancelsOnlyStalledWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, progress, stop := watchProgress(t.Context(), drillTimeout)
		defer stop()
		for range 10 {
			time.Sleep(drillTimeout - time.Second)
			progress.note()
		}
		stalledAt := time.Now()
		if <-ctx.Done(); time.Since(stalledAt) != drillTimeout {
			t.Errorf("the work was canceled %s after its last progress", time.Since(stalledAt))
		}
	})
}
