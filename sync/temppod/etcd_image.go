package temppod

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file lets the setting etcd.image take the place of a member's manifest.

// EtcdImageFix tells an operator how to give a node without a member its temporary etcd.
const EtcdImageFix = "set etcd.image in the agent configuration to an image of the cluster's etcd version, and run `systemctl reload perch`"

// DescribeEtcdImage returns a manifest that runs etcd from an image, or none if that is empty. It is never installed.
func DescribeEtcdImage(image string) render.Manifests {
	if image == "" {
		return nil
	}
	container := corev1.Container{Name: controlplane.Etcd, Image: image, Command: []string{controlplane.Etcd}}
	return render.Manifests{{Namespace: Namespace, Name: controlplane.Etcd, Pod: &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}}}
}

// CheckEtcdImage returns an error if there is no image, or if it cannot open data of a version, which may be empty.
func CheckEtcdImage(image, dataVersion string) error {
	if image == "" {
		return errors.New("etcd does not run on this node, and etcd.image is not set")
	}
	own, ownErr := version.ParseGeneric(controlplane.ImageTag(image))
	needed, neededErr := version.ParseGeneric(dataVersion)
	if ownErr == nil && neededErr == nil && own.LessThan(version.MajorMinor(needed.Major(), needed.Minor())) {
		return fmt.Errorf("etcd.image has version %s, which cannot open the data of etcd %d.%d", own, needed.Major(), needed.Minor())
	}
	return nil
}
