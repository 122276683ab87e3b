package fleet

import "time"

const (
	minPollInterval = 2 * time.Second
	// pollIntervalPerNode keeps the load on the API server constant as the fleet grows, because Inspect reads every Node.
	pollIntervalPerNode = 20 * time.Millisecond
)

// PollInterval returns the least time that a client should wait before it inspects the fleet again.
func (f Fleet) PollInterval() time.Duration {
	return max(minPollInterval, time.Duration(len(f.Members))*pollIntervalPerNode)
}
