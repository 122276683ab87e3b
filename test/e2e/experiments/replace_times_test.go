//go:build experiment

package experiments

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// round is what one replacement took.
type round struct {
	away    time.Duration // of the server itself
	api     time.Duration // of the API server, if that is another
	stop    time.Duration // from SIGTERM to the end of the old container
	start   time.Duration // from the start of the new container to the first answer
	between time.Duration // from the end of the old container to the start of the new one
}

func (r round) String() string {
	return fmt.Sprintf("away %.2fs, API server away %.2fs, stop %.2fs, between %.2fs, start %.2fs",
		r.away.Seconds(), r.api.Seconds(), r.stop.Seconds(), r.between.Seconds(), r.start.Seconds())
}

// measure replaces the Pod once while a client asks for the server that is in it.
func (r *replaced) measure(ctx context.Context, t *testing.T, w way, server, api *node.Absence) round {
	t.Helper()
	old, err := r.ready(ctx)
	if err != nil {
		t.Fatal(err)
	}
	before := containerOf(old)
	r.tl.Restart()
	r.tl.Add("=== %s: %s", r.pod.Name, w)
	ended := make(chan time.Time, 1)
	go func() { ended <- awaitEnd(ctx, r.n, before) }()
	begin := time.Now()
	now, err := r.replace(ctx, w)
	if err != nil {
		t.Fatal(err)
	}
	r.tl.Add("=== Ready")
	for !server.Steady(15*time.Second) || (api != nil && !api.Steady(15*time.Second)) {
		if ctx.Err() != nil {
			t.Fatal(ctx.Err())
		}
		pause(ctx, 200*time.Millisecond)
	}
	var result round
	from, to := server.Gap(begin)
	result.away = to.Sub(from)
	if api != nil {
		apiFrom, apiTo := api.Gap(begin)
		result.api = apiTo.Sub(apiFrom)
	}
	status, err := r.n.ContainerStatus(ctx, containerOf(now))
	if err != nil {
		t.Fatal(err)
	}
	started, end := time.Unix(0, status.StartedAt), <-ended
	result.start, result.between = to.Sub(started), started.Sub(end)
	if signalled, err := signalTime(r.n, before); err != nil {
		t.Error(err)
	} else {
		result.stop = end.Sub(signalled)
	}
	t.Logf("ROUND %s, %s: %s", r.pod.Name, w, result)
	return result
}

func containerOf(pod *corev1.Pod) string {
	_, id, _ := strings.Cut(pod.Status.ContainerStatuses[0].ContainerID, "://")
	return id
}

// awaitEnd returns when a container ended: as the runtime tells, or when it is found to be gone.
func awaitEnd(ctx context.Context, n *node.Node, id string) time.Time {
	for ctx.Err() == nil {
		status, err := n.ContainerStatus(ctx, id)
		if err != nil {
			break
		}
		if status.FinishedAt != 0 {
			return time.Unix(0, status.FinishedAt)
		}
		pause(ctx, 20*time.Millisecond)
	}
	return time.Now()
}

// signalTime finds in containerd's log when it was told to stop a container.
func signalTime(n *node.Node, id string) (time.Time, error) {
	log, err := os.Open(n.ContainerdLog)
	if err != nil {
		return time.Time{}, err
	}
	defer log.Close()
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		if !strings.Contains(line, id) || !strings.Contains(line, "StopContainer for ") {
			continue
		}
		_, rest, _ := strings.Cut(line, `time="`)
		stamp, _, _ := strings.Cut(rest, `"`)
		return time.Parse(time.RFC3339Nano, stamp)
	}
	return time.Time{}, fmt.Errorf("containerd's log does not say when it stopped container %s", id)
}
