package checks

import (
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// failingPodDuration is how long a Pod must be unready to make the last commit suspect (docs/rollouts.md, "A Pod fails later").
const failingPodDuration = 2 * time.Minute

// CheckBlocks returns an error for each block of a good commit, except for the limit that the manual names: a fault that
// keeps a Pod down can make a recent commit suspect.
func CheckBlocks(blocks []testbed.WrongBlock, fault Period) error {
	var errs []error
	for _, block := range blocks {
		if !block.IsSuspicion || fault.Duration() < failingPodDuration {
			errs = append(errs, fmt.Errorf("a good commit was blocked on %s", block.Reason))
		}
	}
	return errors.Join(errs...)
}
