package testbed

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// commandTimeout ends a command that waits for a frozen process.
const commandTimeout = 5 * time.Minute

// Machine is a host whose power and cable a job and a fault can take away at the same time. It gets them back when both are done.
type Machine struct {
	Name, IP string
	Host     *node.Host
	// IsNode is false for a host with a standalone kubelet.
	IsNode bool

	pods     []string
	timeline *timeline.Timeline

	mutex     sync.Mutex
	powerCuts int
	cableCuts int
}

func newMachines(c *cluster.Installation, events *timeline.Timeline) (machines []*Machine) {
	add := func(hosts []*node.Host, isNode bool, pods ...string) {
		for _, h := range hosts {
			machines = append(machines, &Machine{Name: h.Name, IP: h.IP, Host: h, IsNode: isNode, pods: pods, timeline: events})
		}
	}
	controlPlane := []string{APIServer, ControllerManager, Scheduler, HAProxy, Keepalived}
	if len(c.EtcdHosts) == 0 {
		controlPlane = append(controlPlane, Etcd)
	}
	add(c.ControlPlanes, true, controlPlane...)
	add(c.EtcdHosts, false, Etcd)
	add(c.Workers, true, HAProxy)
	return machines
}

// Pods returns the names of the machine's static Pods.
func (m *Machine) Pods() []string { return m.pods }

// Runs reports whether the machine has a static Pod.
func (m *Machine) Runs(pod string) bool { return slices.Contains(m.pods, pod) }

// IsOn reports whether the machine has power.
func (m *Machine) IsOn() bool {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.powerCuts == 0
}

// Run runs commands as root on the machine's console, which needs power but no network.
func (m *Machine) Run(ctx context.Context, commands string) (string, error) {
	if !m.IsOn() {
		return "", fmt.Errorf("%s is off", m.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	output, err := m.Host.Shell(ctx, commands)
	if err != nil {
		err = fmt.Errorf("run %q on %s: %w", commands, m.Name, err)
	}
	return output, err
}

// RunUntilSuccess repeats commands, as an operator would whom a fault has interrupted.
func (m *Machine) RunUntilSuccess(ctx context.Context, commands string) (output string, err error) {
	m.timeline.Add(timeline.Job, "%s# %s", m.Name, commands)
	var reported string
	err = Await(ctx, func() error {
		output, err = m.Run(ctx, commands)
		if err != nil && err.Error() != reported {
			reported = err.Error()
			lines := strings.Split(strings.TrimSpace(reported), "\n")
			m.timeline.Add(timeline.Job, "%s: the command fails: %s", m.Name, strings.Join(lines[max(0, len(lines)-2):], " "))
		}
		return err
	})
	if err == nil {
		m.timeline.Add(timeline.Job, "%s: the command has succeeded", m.Name)
	}
	return output, err
}

// PowerOff ends all processes, without closing their connections.
func (m *Machine) PowerOff(ctx context.Context) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.powerCuts++
	m.cableCuts++
	return m.Host.PowerOff(ctx)
}

// PowerOn undoes one call of PowerOff.
func (m *Machine) PowerOn(ctx context.Context) error {
	if err := m.Plug(); err != nil {
		return err
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.powerCuts--; m.powerCuts > 0 {
		return nil
	}
	return m.Host.PowerOn(ctx)
}

// Unplug pulls the machine's cable.
func (m *Machine) Unplug() error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.cableCuts++
	return m.Host.Unplug()
}

// Plug undoes one call of Unplug.
func (m *Machine) Plug() error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.cableCuts--; m.cableCuts > 0 {
		return nil
	}
	return m.Host.Plug()
}
