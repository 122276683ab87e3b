package etcd

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// RunningVersion returns the binary version that the member of a Pod reports, such as "3.6.11".
func (e *Client) RunningVersion(ctx context.Context, pod *corev1.Pod) (string, error) {
	a, err := e.locateMember(pod)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	status, err := a.dialer.getStatus(ctx, a.endpoint)
	if err != nil {
		return "", fmt.Errorf("get etcd version: %w", err)
	}
	return status.GetVersion(), nil
}
