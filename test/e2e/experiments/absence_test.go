//go:build experiment

package experiments

import (
	"fmt"
	"slices"
	"time"
)

// summary is the median, the longest and all of some times.
func summary(times []time.Duration) string {
	if len(times) == 0 {
		return "none"
	}
	sorted := slices.Sorted(slices.Values(times))
	all := make([]string, len(times))
	for i, d := range times {
		all[i] = fmt.Sprintf("%.1f", d.Seconds())
	}
	return fmt.Sprintf("median %.1fs max %.1fs %v", sorted[len(sorted)/2].Seconds(), sorted[len(sorted)-1].Seconds(), all)
}
