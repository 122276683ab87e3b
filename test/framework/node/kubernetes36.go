package node

import "context"

// ImportKubernetes36 imports the control-plane images of Kubernetes36. They must have been built with
// components/build.sh kubernetes-1.36.
func (n *Node) ImportKubernetes36(ctx context.Context) error {
	var images []Image
	for _, name := range controlPlaneComponents {
		images = append(images, Image{Name: "registry.k8s.io/" + name + ":" + Kubernetes36, Program: n.programs.kube36(name), As: name})
	}
	return n.ImportImages(ctx, images...)
}
