package cluster

import (
	"context"
	"os"
	"path/filepath"
)

// Door is through which API server a kubeconfig speaks.
type Door bool

// The node's own API server, or whichever the balancer chooses.
const (
	Own      Door = true
	Balanced Door = false
)

// Identity has kubeadm make the kubeconfig of the node's agent, of user perch:node:NAME in group perch:nodes, and returns its path.
func (m *Member) Identity(ctx context.Context, through Door) (string, error) {
	return m.kubeconfig(ctx, "perch:node:"+m.Name, "perch:nodes", through)
}

func (m *Member) kubeconfig(ctx context.Context, user, group string, through Door) (string, error) {
	text, err := m.UserKubeconfig(ctx, user, group, bool(through))
	if err != nil {
		return "", err
	}
	path := filepath.Join(m.Dir, "agent", "kubeconfig")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	return path, os.WriteFile(path, text, 0o600)
}
