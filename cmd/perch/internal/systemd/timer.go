package systemd

import "context"

// RenewalTimer is the unit that runs perch renew-certificates.
const RenewalTimer = "perch-renew-certificates.timer"

// IsRenewalTimerDisabled reports whether the timer is installed, and neither enabled nor masked.
func IsRenewalTimerDisabled(ctx context.Context) bool {
	output, err := runSystemctl(ctx, "show", RenewalTimer, "--property=UnitFileState")
	return err == nil && parseProperties(output)["UnitFileState"] == "disabled"
}

// EnableRenewalTimer starts the timer, now and at boot.
func EnableRenewalTimer(ctx context.Context) error {
	_, err := runSystemctl(ctx, "enable", RenewalTimer, "--now")
	return err
}
