package cluster

import (
	"context"
	"fmt"
)

// Reboot is a power cut and a boot. Everything on the node ends at the same instant, and whoever has a connection to it hears nothing of that.
// What ran as a service runs again: containerd, the kubelet, and the agent if there was one. The Pods are the kubelet's to start.
func (m *Member) Reboot(ctx context.Context) error {
	if err := m.Down(ctx); err != nil {
		return err
	}
	return m.Up(ctx)
}

// Down is the power cut alone.
func (m *Member) Down(ctx context.Context) error {
	if err := m.Cut(); err != nil {
		return err
	}
	return m.PowerOff(ctx)
}

// Up is the boot.
func (m *Member) Up(ctx context.Context) error {
	if err := m.Mend(); err != nil {
		return err
	}
	if err := m.PowerOn(ctx); err != nil {
		return fmt.Errorf("boot %s: %w", m.Name, err)
	}
	if m.agent == nil || m.agent.stopped {
		return nil
	}
	return m.agent.Restart()
}
