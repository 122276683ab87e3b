package setup

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/renewal"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
)

// inspectRenewal determines whether the timer could renew this node's certificates.
func (r *runner) inspectRenewal(ctx context.Context) {
	if r.unit == nil || !renewal.HasRenewableCertificate() {
		return
	}
	var searchPath string
	if r.canRenew, searchPath = systemd.FindRenewalProgram(ctx, "kubeadm"); !r.canRenew {
		r.report.Notes = append(r.report.Notes, fmt.Sprintf("certificates are not renewed automatically, because %s finds no kubeadm in %s; "+
			"install it there, or extend PATH with `systemctl edit %[1]s`, then run this command again", systemd.RenewalService, searchPath))
	}
}

// detectRenewal returns the setting that restarts Pods after a renewal, if the node can renew its certificates and the
// configuration leaves the setting open.
func (r *runner) detectRenewal(d *document) []setting {
	if !r.canRenew || d.get("certificates", "restart") != nil {
		return nil
	}
	return []setting{newSetting("certificates.restart", true)}
}

// enableRenewal enables the timer only together with the restart, because renewed files have no effect without it.
func (r *runner) enableRenewal(ctx context.Context) error {
	willRestart := r.report.Outcome == Running && r.node.Config.Certificates.Restart
	if !willRestart || !r.canRenew || !systemd.IsRenewalTimerDisabled(ctx) {
		return nil
	}
	r.report.Notes = append(r.report.Notes, "certificates are renewed when they are due, and Pods that started with older certificates restart, one node at a time")
	return r.perform(targetService, "enable and start "+systemd.RenewalTimer, func() error { return systemd.EnableRenewalTimer(ctx) })
}
