package faults

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() { register(Fault{Name: "full-state", Inject: fillStateDir}) }

// fillStateDir shrinks the file system to its content, and fills the rest. Space that perch frees meanwhile is perch's to use.
func fillStateDir(ctx context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
	const fill = `cd %s; mount -o remount,size=$(($(df -k --output=used . | tail -n 1) + 1024))k .; ! cat /dev/zero > filler`
	return runCommands(ctx, victim,
		fmt.Sprintf(fill, testbed.StateDir),
		fmt.Sprintf("cd %s; rm -f filler; mount -o remount,size=%s .", testbed.StateDir, testbed.StateDirSize))
}
