package images

import (
	"fmt"
	"time"
)

// Progress describes the state of one pull. The runtime does not report how much data remains.
type Progress struct {
	Image string
	// Pod is the namespace/name of one of the Pods that use the image.
	Pod string
	// Number is the position of this pull, starting at 1.
	Number int
	// Total is the number of images to pull.
	Total int
	// Elapsed is the time since the pull started.
	Elapsed time.Duration
	// Done is true once the pull has completed.
	Done bool
}

// String returns a description such as "pulling registry.k8s.io/etcd:3.7.3-0 for kube-system/etcd (1 of 3), 12 s".
func (p Progress) String() string {
	verb := "pulling"
	if p.Done {
		verb = "pulled"
	}
	text := fmt.Sprintf("%s %s for %s (%d of %d)", verb, p.Image, p.Pod, p.Number, p.Total)
	if p.Elapsed >= time.Second || p.Done {
		text += fmt.Sprintf(", %d s", int(p.Elapsed.Round(time.Second).Seconds()))
	}
	return text
}
