package main

import (
	"context"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

const versionPattern = `\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?`

// imagePattern matches every version of kubeadm's images and of those in the manual, and all images at example.com.
var imagePattern = regexp.MustCompile(`^(` + strings.Join([]string{
	`registry\.k8s\.io/kube-(apiserver|controller-manager|scheduler|proxy):v` + versionPattern,
	`registry\.k8s\.io/etcd:` + versionPattern + `-\d+`,
	`registry\.k8s\.io/pause:\d+(\.\d+){1,2}`,
	`ghcr\.io/kube-vip/kube-vip:v` + versionPattern,
	`(docker\.io/)?curlimages/curl:` + versionPattern,
	`([a-z]+\.)?example\.com/.+`,
}, "|") + `)(@sha256:[0-9a-f]{64})?$`)

// imageServer implements a CRI image service on which every image that exists is already present.
type imageServer struct {
	criv1.UnimplementedImageServiceServer
}

func (*imageServer) ImageStatus(_ context.Context, request *criv1.ImageStatusRequest) (*criv1.ImageStatusResponse, error) {
	image := request.GetImage().GetImage()
	if !imagePattern.MatchString(image) {
		return &criv1.ImageStatusResponse{}, nil
	}
	return &criv1.ImageStatusResponse{Image: &criv1.Image{Id: image}}, nil
}

func (*imageServer) PullImage(_ context.Context, request *criv1.PullImageRequest) (*criv1.PullImageResponse, error) {
	image := request.GetImage().GetImage()
	if !imagePattern.MatchString(image) {
		return nil, status.Errorf(codes.NotFound, "%s: not found in the simulated registry", image)
	}
	return &criv1.PullImageResponse{ImageRef: image}, nil
}

// parseTag returns the tag of an image that has one.
func parseTag(image string) string {
	name, _, _ := strings.Cut(image, "@")
	return name[strings.LastIndex(name, ":")+1:]
}
