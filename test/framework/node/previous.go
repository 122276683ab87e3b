package node

import "context"

// ImportPreviousKubernetes imports the control-plane images of PreviousKubernetes. The shard must have built their
// programs with components/build.sh.
func (n *Node) ImportPreviousKubernetes(ctx context.Context) error {
	var images []Image
	for _, name := range controlPlaneComponents {
		images = append(images, Image{Name: "registry.k8s.io/" + name + ":" + PreviousKubernetes, Program: n.programs.previousKube(name), As: name})
	}
	return n.ImportImages(ctx, images...)
}
