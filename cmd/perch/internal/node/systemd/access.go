package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// AccessDropIn is the file that GrantAccess writes. A purge of the package removes it.
const AccessDropIn = "/etc/systemd/system/" + unitName + ".d/50-perch-setup.conf"

const accessSettings = `# perch setup has written this file, because another user owns the directories to which the agent writes.
[Service]
CapabilityBoundingSet=CAP_DAC_OVERRIDE
`

// GrantAccess lets the service write to the directories of other users from its next start. ProtectSystem= still confines it
// to the same paths.
func (u *Unit) GrantAccess(ctx context.Context) error {
	dir := filepath.Dir(AccessDropIn)
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // systemd warns about units that are not world-readable.
		return err
	}
	if err := durable.WriteFile(AccessDropIn, []byte(accessSettings)); err != nil {
		return err
	}
	if err := errors.Join(os.Chmod(AccessDropIn, 0o644), durable.SyncDir(filepath.Dir(dir))); err != nil { //nolint:gosec // See above.
		return err
	}
	if output, err := exec.CommandContext(ctx, "systemctl", "daemon-reload").CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl daemon-reload: %w: %s", err, sanitize.OneLine(string(output)))
	}
	return nil
}
