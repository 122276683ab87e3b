package setup

import (
	"context"

	"github.com/perch-gitops/perch/cmd/perch/internal/renewal"
	"github.com/perch-gitops/perch/cmd/perch/internal/systemd"
)

// detectRenewal returns the setting that restarts Pods after a renewal, if the node can renew its certificates and the
// configuration leaves the setting open.
func (r *runner) detectRenewal(d *document) []setting {
	if r.unit == nil || d.get("certificates", "restart") != nil || !renewal.CanRenew() {
		return nil
	}
	return []setting{newSetting("certificates.restart", true)}
}

// enableRenewal enables the timer only together with the restart, because renewed files have no effect without it.
func (r *runner) enableRenewal(ctx context.Context) error {
	willRestart := r.report.Outcome == Running && r.node.Config.Certificates.Restart
	if !willRestart || r.unit == nil || !renewal.CanRenew() || !systemd.IsRenewalTimerDisabled(ctx) {
		return nil
	}
	r.report.Notes = append(r.report.Notes, "certificates are renewed when they are due, and Pods that started with older certificates restart, one node at a time")
	return r.perform(targetService, "enable and start "+systemd.RenewalTimer, func() error { return systemd.EnableRenewalTimer(ctx) })
}
