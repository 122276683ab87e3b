package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// runtimeServer implements the part of the CRI runtime service that the agent's health check and rehearsal use.
type runtimeServer struct {
	criv1.UnimplementedRuntimeServiceServer
	node   *node
	logDir string
}

// ListPodSandbox returns one ready sandbox per Pod.
func (s *runtimeServer) ListPodSandbox(context.Context, *criv1.ListPodSandboxRequest) (*criv1.ListPodSandboxResponse, error) {
	pods, err := s.node.listPods()
	if err != nil {
		return nil, err
	}
	response := &criv1.ListPodSandboxResponse{}
	for _, pod := range pods {
		response.Items = append(response.Items, &criv1.PodSandbox{
			Id:          string(pod.UID),
			State:       criv1.PodSandboxState_SANDBOX_READY,
			CreatedAt:   pod.Status.StartTime.UnixNano(),
			Annotations: pod.Annotations,
			Labels:      podLabels(pod),
		})
	}
	return response, nil
}

// podLabels returns the labels that the kubelet sets on a sandbox and its containers (pkg/kubelet/kuberuntime/labels.go).
func podLabels(pod *corev1.Pod) labels.Set {
	return labels.Set{
		"io.kubernetes.pod.name":      pod.Name,
		"io.kubernetes.pod.namespace": pod.Namespace,
		"io.kubernetes.pod.uid":       string(pod.UID),
	}
}

// exitedContainer is a container whose program has ended.
type exitedContainer struct {
	id     string
	labels labels.Set
	exit   *exit
}

// listExitedContainers returns the containers that have exited, including those that keep restarting.
func (s *runtimeServer) listExitedContainers() ([]exitedContainer, error) {
	pods, err := s.node.listPods()
	if err != nil {
		return nil, err
	}
	var containers []exitedContainer
	for _, pod := range pods {
		for _, current := range pod.Spec.Containers {
			if exit := simulateProgram(current, pod.Spec.RestartPolicy); exit != nil {
				containers = append(containers, exitedContainer{
					id:     string(pod.UID) + "-" + current.Name,
					labels: labels.Merge(podLabels(pod), labels.Set{"io.kubernetes.container.name": current.Name}),
					exit:   exit,
				})
			}
		}
	}
	return containers, nil
}

// ListContainers returns only containers that have exited. The agent gets the others from the Pods API.
func (s *runtimeServer) ListContainers(_ context.Context, request *criv1.ListContainersRequest) (*criv1.ListContainersResponse, error) {
	containers, err := s.listExitedContainers()
	if err != nil {
		return nil, err
	}
	selector := labels.SelectorFromSet(request.GetFilter().GetLabelSelector())
	response := &criv1.ListContainersResponse{}
	for _, container := range containers {
		if selector.Matches(container.labels) {
			response.Containers = append(response.Containers, &criv1.Container{
				Id:     container.id,
				State:  criv1.ContainerState_CONTAINER_EXITED,
				Labels: container.labels,
			})
		}
	}
	return response, nil
}

// ContainerStatus returns the exit code of a container, and writes its output to a file in the CRI log format.
func (s *runtimeServer) ContainerStatus(_ context.Context, request *criv1.ContainerStatusRequest) (*criv1.ContainerStatusResponse, error) {
	containers, err := s.listExitedContainers()
	if err != nil {
		return nil, err
	}
	for _, container := range containers {
		if container.id != request.ContainerId {
			continue
		}
		logPath := filepath.Join(s.logDir, container.id+".log")
		line := fmt.Sprintf("%s stderr F %s\n", time.Now().Format(time.RFC3339Nano), container.exit.log)
		if err := os.WriteFile(logPath, []byte(line), 0o600); err != nil {
			return nil, err
		}
		return &criv1.ContainerStatusResponse{Status: &criv1.ContainerStatus{
			Id:       container.id,
			State:    criv1.ContainerState_CONTAINER_EXITED,
			ExitCode: container.exit.code,
			Reason:   container.exit.reason,
			LogPath:  logPath,
		}}, nil
	}
	return nil, status.Errorf(codes.NotFound, "container %s does not exist", request.ContainerId)
}
