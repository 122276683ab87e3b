package systemd

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
)

// RenewalTimer is the unit that runs perch renew-certificates.
const RenewalTimer = "perch-renew-certificates.timer"

// RenewalService is the unit that the timer starts.
const RenewalService = "perch-renew-certificates.service"

// defaultRenewalPath is the PATH in the packaged unit.
const defaultRenewalPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin"

// pathPattern matches PATH in the Environment property, in which an assignment with special characters is quoted.
var pathPattern = regexp.MustCompile(`(?:^| )(?:PATH=(\S*)|"PATH=([^"]*)")`)

// FindRenewalProgram reports whether the renewal service will find a program, and returns the PATH that it searches. The
// service neither inherits the operator's PATH nor sees home directories.
func FindRenewalProgram(ctx context.Context, name string) (isFound bool, searchPath string) {
	// If systemd cannot tell, the packaged unit is assumed.
	output, _ := runSystemctl(ctx, "show", RenewalService, "--property=Environment,ProtectHome")
	properties := parseProperties(output)
	searchPath = defaultRenewalPath
	if match := pathPattern.FindStringSubmatch(properties["Environment"]); match != nil {
		searchPath = match[1] + match[2]
	}
	service := Unit{hidesHome: properties["ProtectHome"] == "yes" || properties["ProtectHome"] == "tmpfs" || output == ""}
	for _, dir := range filepath.SplitList(searchPath) {
		path := filepath.Join(dir, name)
		if _, err := exec.LookPath(path); err == nil && filepath.IsAbs(path) && service.CanRead(path) {
			return true, searchPath
		}
	}
	return false, searchPath
}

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
