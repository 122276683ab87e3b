package node

import (
	"context"
	"net"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// StartRuntime starts containerd, which finds the containers that are still running.
func (h *Host) StartRuntime(ctx context.Context) error { return h.node.StartContainerd(ctx) }

// Containers lists the containers of the host's runtime, running or not.
func (h *Host) Containers(ctx context.Context) ([]*runtimeapi.Container, error) {
	return h.node.Containers(ctx)
}

// FindProcesses returns the IDs of the host's processes that run the named program, also in containers.
func (h *Host) FindProcesses(name string) ([]int, error) { return h.node.findProcesses(name) }

// Dial opens a connection as a program on the host would.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return h.node.dialNetwork(ctx, network, address)
}
