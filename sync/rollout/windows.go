package rollout

import (
	"context"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// checkWindow delays a change until a maintenance window is open.
func (pf *preflight) checkWindow(_ context.Context, p *plan) error {
	if _, isOpen := p.next.Windows.OpenUntil(time.Now()); isOpen || p.next.IgnoresWindows {
		return nil
	}
	opensAt := p.next.Windows.NextOpening(time.Now())
	subject := p.subject()
	if p.kind != state.KindRestart {
		subject += " of commit " + p.next.ShortCommit()
	}
	reason := fmt.Sprintf("%s is waiting for a maintenance window, which opens at %s", subject, opensAt.Format("2006-01-02 15:04 MST"))
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckWindow, Until: opensAt.UTC(), Reason: reason}}
}
