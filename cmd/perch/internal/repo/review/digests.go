package review

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const staleDigestWarning = "the tag of container %s changes from %s to %s, but its digest stays, so the nodes would keep running " +
	"the same image; unless this corrects the tag, set the digest of the new version"

// warnAboutStaleDigests warns about a new version that is only in the tag. A runtime ignores the tag of a reference that
// has a digest (github.com/distribution/reference, ParseDockerRef), whereas the guards believe it.
func warnAboutStaleDigests(c *comparison) {
	for _, t := range c.transitions {
		for _, m := range t.after {
			earlier := t.before.Of(m.File)
			if earlier == nil {
				continue
			}
			for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
				oldImage := findImage(earlier.Pod, container.Name)
				oldTag := controlplane.ImageTag(oldImage)
				newTag := controlplane.ImageTag(container.Image)
				if haveSameDigest(oldImage, container.Image) && areDifferentVersions(oldTag, newTag) {
					message := fmt.Sprintf(staleDigestWarning, container.Name, oldTag, newTag)
					c.warnings.addFor(t.Target, Finding{Pod: m.String(), Message: message})
				}
			}
		}
	}
}

// findImage returns the image of a container, or an empty string if the Pod has none with that name.
func findImage(pod *corev1.Pod, name string) string {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if container.Name == name {
			return container.Image
		}
	}
	return ""
}

func haveSameDigest(first, second string) bool {
	_, digest, isPinned := strings.Cut(first, "@")
	return isPinned && strings.HasSuffix(second, "@"+digest)
}

// versionTagPattern matches the numbers of a version, its pre-release, and the revision of its image, as in etcd's 3.6.4-0.
// It ignores any further suffix, such as -alpine.
var versionTagPattern = regexp.MustCompile(`^v?(\d+(?:\.\d+)*)(-(?:alpha|beta|rc)\.?\d*)?(-\d+)?(?:$|[-_.])`)

// areDifferentVersions reports whether two tags name versions that one image cannot both have. One tag may just be more
// precise than the other, as 3.2.1 is than 3.2.
func areDifferentVersions(firstTag, secondTag string) bool {
	first := versionTagPattern.FindStringSubmatch(firstTag)
	second := versionTagPattern.FindStringSubmatch(secondTag)
	if first == nil || second == nil {
		return false
	}
	const numbers, preRelease, revision = 1, 2, 3
	if first[numbers] != second[numbers] {
		return !strings.HasPrefix(first[numbers], second[numbers]+".") && !strings.HasPrefix(second[numbers], first[numbers]+".")
	}
	haveRevisions := first[revision] != "" && second[revision] != ""
	return first[preRelease] != second[preRelease] || (haveRevisions && first[revision] != second[revision])
}
