package main

import (
	"context"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// runtimeServer implements the part of the CRI runtime service that the agent's health check uses.
type runtimeServer struct {
	criv1.UnimplementedRuntimeServiceServer
	node *node
}

// ListPodSandbox returns one ready sandbox per Pod, with the kubelet's labels (pkg/kubelet/kuberuntime/labels.go).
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
			Labels: map[string]string{
				"io.kubernetes.pod.name":      pod.Name,
				"io.kubernetes.pod.namespace": pod.Namespace,
				"io.kubernetes.pod.uid":       string(pod.UID),
			},
		})
	}
	return response, nil
}

// ListContainers returns no containers, because their status is reported through the Pods API.
func (*runtimeServer) ListContainers(context.Context, *criv1.ListContainersRequest) (*criv1.ListContainersResponse, error) {
	return &criv1.ListContainersResponse{}, nil
}

// imageServer implements a CRI image service on which every image is already present.
type imageServer struct {
	criv1.UnimplementedImageServiceServer
}

func (*imageServer) ImageStatus(_ context.Context, request *criv1.ImageStatusRequest) (*criv1.ImageStatusResponse, error) {
	return &criv1.ImageStatusResponse{Image: &criv1.Image{Id: request.GetImage().GetImage()}}, nil
}
