package health

import "time"

// KubeletStartTimeout is how long a kubelet may need to start and to reach its API server, which it may have to start
// first.
const KubeletStartTimeout = 5 * time.Minute

// StartingError wraps an error of CheckReachable that occurs within KubeletStartTimeout of the kubelet's start, or of
// the boot if no kubelet is listening.
type StartingError struct{ Err error }

func (e *StartingError) Error() string { return e.Err.Error() }
func (e *StartingError) Unwrap() error { return e.Err }

// markStarting wraps an error in a StartingError if the kubelet has only just started. Its age is measured with the
// boot clock, because the wall clock may jump after a boot.
func (n *Node) markStarting(err error) error {
	if err == nil {
		return nil
	}
	// Without a listener, the result is the zero Process, whose start is the boot.
	process, _ := n.client.FindProcess()
	startedAt, _ := process.StartedAt() // After an error, the zero time counts as long ago.
	if time.Since(startedAt) >= n.limits.kubeletStartTimeout {
		return err
	}
	return &StartingError{Err: err}
}
