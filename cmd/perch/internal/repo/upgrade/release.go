package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// These are the major versions of Kubernetes and etcd.
const (
	KubernetesMajor = 1
	EtcdMajor       = 3
)

// Release is a version as it appears in an image tag.
type Release struct {
	Major, Minor, Patch uint
	// Suffix is the rest of the tag, such as "-0" or "-rc.1".
	Suffix string
}

var (
	// releasePattern allows only the characters of an image tag in the suffix.
	releasePattern = regexp.MustCompile(`^[vV]?(\d{1,4}\.\d{1,4}\.\d{1,4})([-_][\w.-]{1,100})?$`)
	// imageRevisionPattern matches the number of the image build, which registry.k8s.io appends to etcd's version.
	imageRevisionPattern = regexp.MustCompile(`^-\d+$`)
	preReleasePattern    = regexp.MustCompile(`^-(alpha|beta|rc)\.\d+`)
	architecturePattern  = regexp.MustCompile(`^-(amd64|arm64|arm|ppc64le|s390x)$`)
)

// ParseRelease parses a version such as v1.37.2 or 3.7.3-0. An image tag cannot contain a plus, so v1.37.2+vendor.1 has the
// tag v1.37.2_vendor.1 (KubernetesVersionToImageTag in k8s.io/kubernetes/cmd/kubeadm/app/util). Both forms are accepted.
func ParseRelease(text string) (Release, error) {
	match := releasePattern.FindStringSubmatch(strings.Replace(text, "+", "_", 1))
	if match == nil {
		return Release{}, errors.New("must be a version with a patch number, such as v1.37.2 or 3.7.3")
	}
	v, err := version.ParseGeneric(match[1])
	if err != nil {
		return Release{}, err
	}
	return Release{Major: v.Major(), Minor: v.Minor(), Patch: v.Patch(), Suffix: match[2]}, nil
}

// IsZero reports whether r is unset.
func (r Release) IsZero() bool { return r == Release{} }

// String formats the release as its project does: with a leading "v" for Kubernetes only.
func (r Release) String() string {
	if r.Major == KubernetesMajor {
		return "v" + r.number() + r.Suffix
	}
	return r.number() + r.Suffix
}

// number returns the version without prefix and suffix.
func (r Release) number() string { return fmt.Sprintf("%d.%d.%d", r.Major, r.Minor, r.Patch) }

func (r Release) minorString() string { return formatMinor(r.Major, r.Minor) }

func formatMinor(major, minor uint) string { return fmt.Sprintf("%d.%d", major, minor) }

// compare orders releases by their numbers and pre-release. Other suffixes have no order.
func (r Release) compare(other Release) int {
	byNumber := cmp.Or(cmp.Compare(r.Major, other.Major), cmp.Compare(r.Minor, other.Minor), cmp.Compare(r.Patch, other.Patch))
	if byNumber != 0 {
		return byNumber
	}
	own, err := version.ParseSemantic(r.number() + preReleasePattern.FindString(r.Suffix))
	if err != nil {
		return 0
	}
	order, _ := own.Compare(other.number() + preReleasePattern.FindString(other.Suffix)) // The order is 0 after an error.
	return order
}

func (r Release) isOlderThan(other Release) bool { return r.compare(other) < 0 }

// replaces reports whether an image of the current release must change to reach r: r is newer, or it names another build
// of the same version. Builds have no order, and a release that names none is satisfied with any.
func (r Release) replaces(current Release) bool {
	if order := r.compare(current); order != 0 || r.build() == "" {
		return order > 0
	}
	styled, _ := r.inStyleOf(current) // A release with a suffix is always predictable.
	return styled != current
}

// build returns the suffix without the pre-release.
func (r Release) build() string { return preReleasePattern.ReplaceAllString(r.Suffix, "") }

// withoutImageSuffix returns r without a suffix that describes the image rather than the program.
func (r Release) withoutImageSuffix() Release {
	if build := r.build(); imageRevisionPattern.MatchString(build) || architecturePattern.MatchString(build) {
		r.Suffix = strings.TrimSuffix(r.Suffix, build)
	}
	return r
}

// inStyleOf returns r with the suffix that it has in the registry of an older release. It returns false if the older
// release has a vendor's suffix, which cannot be predicted, and r has none.
func (r Release) inStyleOf(older Release) (Release, bool) {
	switch olderBuild := older.build(); {
	case imageRevisionPattern.MatchString(olderBuild):
		if r.build() == "" {
			r.Suffix += "-0"
		}
	case architecturePattern.MatchString(olderBuild):
		r = r.withoutImageSuffix()
		r.Suffix = strings.TrimSuffix(r.Suffix, olderBuild) + olderBuild
	case olderBuild == "":
		r = r.withoutImageSuffix()
	case r.Suffix == "":
		return r, false
	}
	return r, true
}
