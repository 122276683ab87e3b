package repocmd

import (
	"fmt"

	utilversion "k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// kubeletVersion is the value of --kubelet: the version of the oldest kubelet that must accept the Pods.
type kubeletVersion string

func (v *kubeletVersion) String() string { return string(*v) }
func (v *kubeletVersion) Type() string   { return "version" }

func (v *kubeletVersion) Set(text string) error {
	if _, err := utilversion.ParseMajorMinor(text); err != nil {
		return fmt.Errorf("%w; expected a version such as v1.34", err)
	}
	*v = kubeletVersion(text)
	return nil
}

// checkPods returns render.Problems for the fields that a kubelet of this version would reject or ignore. An empty version
// means the newest kubelet, whose rules were already checked during rendering.
func (v kubeletVersion) checkPods(set render.Manifests) error {
	if v == "" {
		return nil
	}
	var problems render.Problems
	for _, m := range set {
		for _, p := range (podcheck.Kubelet{Version: string(v)}).Validate(m.Data) {
			problems = append(problems, render.Problem{Overlay: m.Overlay, Pod: m.String(), Field: p.Field, Message: fmt.Sprintf("%s (kubelet %s)", p.Message, v)})
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}
