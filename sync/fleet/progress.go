package fleet

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
)

// AnnotationProgress holds the Progress of a control-plane node or an etcd host. The next status removes it.
const AnnotationProgress = "perch/progress"

const (
	// progressInterval is the least time between two attempts to publish a step.
	progressInterval = 2 * time.Second
	// maxProgressDelay is how long a step that the cluster does not accept is offered again.
	maxProgressDelay = time.Minute
)

// Progress is the current step of a change.
type Progress struct {
	status.Activity
	// Time shows whether the step belongs to the slot that the node holds.
	Time time.Time `json:"time"`
}

// progressQueue holds at most one step, because only the newest one is of interest.
type progressQueue struct {
	isEnabled bool
	newest    *Progress
	// wake has a capacity of one.
	wake chan struct{}
}

// ReportActivity queues a step for Serve, and returns immediately. Workers publish no steps, because there may be thousands of them.
func (c *Cluster) ReportActivity(activity status.Activity) {
	activity.Pods = limitPods(activity.Pods)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	isRepeated := c.progress.newest != nil && reflect.DeepEqual(c.progress.newest.Activity, activity)
	if c.progress.isEnabled && !isRepeated {
		c.progress.newest = &Progress{Activity: activity, Time: time.Now().UTC()}
		wait.Wake(c.progress.wake)
	}
}

func (c *Cluster) forgetProgress() {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.progress.newest = nil
}

// serveProgress publishes the queued steps until ctx is done.
func (c *Cluster) serveProgress(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.progress.wake:
		}
		c.mutex.Lock()
		progress := c.progress.newest
		c.mutex.Unlock()
		if progress == nil || time.Since(progress.Time) > maxProgressDelay {
			continue
		}
		if err := c.sendProgress(ctx, *progress); err != nil {
			c.config.Log.WithError(err).Debug("failed to publish the step of the change")
			wait.Wake(c.progress.wake)
		}
		wait.Sleep(ctx, progressInterval)
	}
}

func (c *Cluster) sendProgress(ctx context.Context, progress Progress) error {
	client, err := newAPIClient(c.config, c.timeouts.request)
	if err != nil {
		return err
	}
	defer client.Close()
	patch := map[string]nodeMetadata{"metadata": {"annotations": {AnnotationProgress: toJSON(progress)}}}
	return client.DoRequest(ctx, http.MethodPatch, apiclient.NodePath(client.Node), patch, nil)
}

// parseProgress returns nil if the annotation is missing or malformed.
func parseProgress(annotation string) *Progress {
	var progress Progress
	if json.Unmarshal([]byte(annotation), &progress) != nil {
		return nil
	}
	progress.Step = sanitize.Text(progress.Step, maxSubjectBytes)
	progress.Pods = progress.Pods[:min(len(progress.Pods), maxStaticPods)]
	return &progress
}
