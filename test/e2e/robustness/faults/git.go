package faults

import (
	"context"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() { register(Fault{Name: "silent-git", Inject: silenceGit}) }

// silenceGit affects all machines.
func silenceGit(_ context.Context, bed *testbed.Testbed, _ *testbed.Machine) (func() error, error) {
	resume := bed.Git.Silence()
	return func() error { resume(); return nil }, nil
}
