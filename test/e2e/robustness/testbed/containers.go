package testbed

import (
	"context"
	"fmt"
	"os"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

const runtimeTimeout = 3 * time.Second

// Container is a running container. Its zero value stands for none.
type Container struct{ ID, Image string }

// ListContainers returns the running container of each static Pod that has one.
func (m *Machine) ListContainers(ctx context.Context) (map[string]Container, error) {
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	containers, err := m.Host.Containers(ctx)
	running := map[string]Container{}
	for _, c := range containers {
		pod := c.GetMetadata().GetName()
		if c.GetState() == runtimeapi.ContainerState_CONTAINER_RUNNING && c.GetLabels()["io.kubernetes.pod.name"] == pod+"-"+m.Name {
			running[pod] = Container{ID: c.GetId(), Image: c.GetImage().GetUserSpecifiedImage()}
		}
	}
	return running, err
}

// ReadProcesses returns a file in /proc/PID of each process that runs a program. It fails if there is none.
func (m *Machine) ReadProcesses(program, file string) (contents []string, err error) {
	pids, err := m.Host.FindProcesses(program)
	for _, pid := range pids {
		if content, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file)); err == nil && len(content) > 0 { // The process may have exited.
			contents = append(contents, string(content))
		}
	}
	if err == nil && len(contents) == 0 {
		err = fmt.Errorf("%s is not running on %s", program, m.Name)
	}
	return contents, err
}

// CheckPods returns an error unless every static Pod of every machine has a running container.
func (b *Testbed) CheckPods(ctx context.Context) error {
	for _, m := range b.Machines {
		running, err := m.ListContainers(ctx)
		if err != nil {
			return err
		}
		for _, pod := range m.pods {
			if running[pod].ID == "" {
				return fmt.Errorf("%s is not running on %s", pod, m.Name)
			}
		}
	}
	return nil
}
