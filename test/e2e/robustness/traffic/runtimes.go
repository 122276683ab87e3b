package traffic

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

const runtimeInterval = time.Second

// watchRuntime records when the containers of a machine's static Pods start and end.
func (r *Recorder) watchRuntime(ctx context.Context, m *testbed.Machine) {
	var known map[string]testbed.Container
	for wait.Sleep(ctx, runtimeInterval) {
		current, err := m.ListContainers(ctx)
		if err != nil { // A fault has stopped the runtime. Its changes show when it is back.
			continue
		}
		for _, pod := range m.Pods() {
			if known == nil || known[pod] == current[pod] {
				continue
			}
			if known[pod].ID != "" {
				r.recordExit(m, pod)
			}
			if current[pod].ID != "" {
				r.recordStart(m, pod)
			}
		}
		known = current
	}
}

func (r *Recorder) recordStart(m *testbed.Machine, pod string) {
	r.bed.Timeline.Add(timeline.Runtime, "%s: %s has started", m.Name, pod)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	delete(r.startingPods, m.Name+"/"+pod)
}

// recordExit attributes the end of a container to perch if its manifest was replaced. A fault or a probe has caused the others.
func (r *Recorder) recordExit(m *testbed.Machine, pod string) {
	r.bed.Timeline.Add(timeline.Runtime, "%s: %s has ended", m.Name, pod)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	service, _ := findService(m, pod)
	if stop, isPending := r.pendingStops[service]; isPending {
		delete(r.pendingStops, service)
		r.history.Stops = append(r.history.Stops, stop)
	}
}
