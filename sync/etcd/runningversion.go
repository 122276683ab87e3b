package etcd

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// RunningVersion asks the member of a Pod for the version of its binary, such as "3.6.11".
func (e *Etcd) RunningVersion(ctx context.Context, pod *corev1.Pod) (string, error) {
	a, err := e.access(pod)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	status, err := a.keys.statusOf(ctx, a.endpoint)
	if err != nil {
		return "", fmt.Errorf("ask etcd for its version: %w", err)
	}
	return status.GetVersion(), nil
}
