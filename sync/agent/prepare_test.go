package agent_test

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// Nobody can push a fix for a machine that was too busy to render a commit. Whoever asks for a sync may have made room.
func TestWhatThisMachineCouldNotRenderIsRenderedWhenSomebodyAsks(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.push("etcd:2")
	s.Poller.Render = func(context.Context, fs.FS, []string, string, nodeselect.Vars) (render.Manifests, error) {
		return nil, fmt.Errorf("kustomize did not end: %w", context.DeadlineExceeded)
	}
	if log := s.sync(lifecycle.Failed); strings.Contains(log, "push a fix") || !strings.Contains(log, "rendering is retried after 10m, or immediately by `perch sync`") {
		t.Errorf("it says %s", log)
	}
	s.Poller.Render = nil
	s.sync(lifecycle.Failed) // it may have been the commit after all
	asked := make(chan struct{}, 1)
	asked <- struct{}{}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour)}, asked)
	}()
	s.soon("it runs what was rendered anew", func() bool { return s.image() == "etcd:2" })
	stop()
	<-ended
}
