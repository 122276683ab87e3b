package health

import (
	"errors"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// KubeletStartTimeout is how long a kubelet may need to start and to reach its API server, which it may have to start
// first.
const KubeletStartTimeout = 5 * time.Minute

// StartingError wraps an error of CheckReachable that may end by itself, because the kubelet or the container runtime may
// be starting. The caller must limit its wait.
type StartingError struct{ Err error }

func (e *StartingError) Error() string { return e.Err.Error() }
func (e *StartingError) Unwrap() error { return e.Err }

// markStarting wraps an error in a StartingError if the kubelet has only just started, or if it or the runtime does not
// respond. Nothing shows whether such a program will return: in the pause before systemd restarts it, it has no process.
func (n *Node) markStarting(err error) error {
	if err == nil {
		return nil
	}
	if errors.As(err, new(*kubelet.UnavailableError)) || n.isKubeletNew() {
		return &StartingError{Err: err}
	}
	return err
}

// isKubeletNew reports whether the kubelet has only just started. Its age is measured with the boot clock, because the wall
// clock may jump after a boot.
func (n *Node) isKubeletNew() bool {
	// If the process cannot be found, the result is the zero Process, whose start is the boot.
	process, _ := n.client.FindProcess()
	startedAt, _ := process.StartedAt() // After an error, the zero time counts as long ago.
	return time.Since(startedAt) < n.limits.kubeletStartTimeout
}
