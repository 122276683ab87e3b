package guard

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// checkImageDigests objects to a component whose new version is only in the tag, which the status and the other guards believe.
func checkImageDigests(before, after render.Manifests) (objections []Objection) {
	components := []string{etcd, apiServer, controllerManager, scheduler, cloudControllerManager}
	for _, step := range planTransitions(findInstances(before, components...), findInstances(after, components...)) {
		if step.added == nil || len(step.removed) == 0 {
			continue
		}
		old, next := step.removed[0], *step.added
		if reason := DescribeStaleDigest(next.component, old.image, next.image); reason != "" {
			objection := StaleDigest.Object(reason, next.name, controlplane.ImageTag(old.image), controlplane.ImageTag(next.image))
			objections = append(objections, objection.attribute(next.name, harm{component: next.component}))
		}
	}
	return objections
}

// DescribeStaleDigest returns a message if the tag of a named program's image gets another version while its digest stays, and
// otherwise an empty string. A runtime ignores the tag of a reference that has a digest (github.com/distribution/reference,
// ParseDockerRef).
func DescribeStaleDigest(name, oldImage, newImage string) string {
	oldTag := controlplane.ImageTag(oldImage)
	newTag := controlplane.ImageTag(newImage)
	if !haveSameDigest(oldImage, newImage) || !areDifferentVersions(oldTag, newTag) {
		return ""
	}
	return fmt.Sprintf("the tag of %s changes from %s to %s, but its digest stays, so the nodes would keep running the same image; "+
		"unless this corrects the tag, set the digest of the new version", name, oldTag, newTag)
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
