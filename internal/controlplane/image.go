package controlplane

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// Version returns the version in the component's image tag, or nil if the tag is not a version of that component.
func (c Component) Version() *version.Version {
	v, err := version.ParseGeneric(ImageTag(c.Container.Image))
	if err != nil || c.HasForeignVersion() {
		return nil
	}
	return v
}

// HasForeignVersion reports whether a client of the API server has a tag that counts the releases of another project. For
// example, the scheduler of kubernetes-sigs/scheduler-plugins has the tag v0.32 if it is built from Kubernetes 1.32.
func (c Component) HasForeignVersion() bool {
	v, err := version.ParseGeneric(ImageTag(c.Container.Image))
	return err == nil && v.Major() != 1 && IsAPIClient(c.Name)
}

// Release returns a string that identifies the component's version: the image tag if it is a version, otherwise the
// digest that the image is pinned to. It returns "" if there is neither, as with "latest".
func (c Component) Release() string {
	if c.Version() != nil {
		return strings.TrimPrefix(ImageTag(c.Container.Image), "v")
	}
	_, digest, _ := strings.Cut(c.Container.Image, "@")
	return digest
}

// componentForImage returns the component that an image is named after, or "". Mirrors may add a prefix, as in
// mirrored-coreos-etcd.
func componentForImage(image string) string {
	name, _ := splitImage(image)
	name = archSuffixPattern.ReplaceAllString(name, "")
	i := slices.IndexFunc(componentNames, func(component string) bool { return name == component || strings.HasSuffix(name, "-"+component) })
	if i < 0 {
		return ""
	}
	return componentNames[i]
}

// archSuffixPattern matches an architecture suffix in a name.
var archSuffixPattern = regexp.MustCompile(`-(amd64|arm64|arm|ppc64le|s390x)$`)

// ImageTag returns the tag of an image reference, or "" if it has none.
func ImageTag(image string) string {
	_, tag := splitImage(image)
	return tag
}

// splitImage returns the last path element and the tag of an image reference. For example, it returns "etcd" and
// "3.6.16-0" for "registry.example:5000/k8s/etcd:3.6.16-0@sha256:…".
func splitImage(image string) (name, tag string) {
	image, _, _ = strings.Cut(image, "@")
	name, tag, _ = strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
	return name, tag
}

// TrimTagAndDigest returns the repository of an image reference without expanding short names, as the kubelet does
// (trimImageTagDigest).
func TrimTagAndDigest(reference string) string {
	name, _, _ := strings.Cut(reference, "@")
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		name = name[:colon]
	}
	return name
}
