package repocmd

import (
	"fmt"

	utilversion "k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// kubeletVersion is a flag: the oldest kubelet that has to accept the Pods.
type kubeletVersion string

func (v *kubeletVersion) String() string { return string(*v) }
func (v *kubeletVersion) Type() string   { return "version" }

func (v *kubeletVersion) Set(text string) error {
	if _, err := utilversion.ParseMajorMinor(text); err != nil {
		return fmt.Errorf("%w; write it like v1.34", err)
	}
	*v = kubeletVersion(text)
	return nil
}

// refuses returns what that kubelet would refuse, or run without some of its fields, as render.Problems. Without a version the newest
// kubelet counts. Rendering has checked its rules already.
func (v kubeletVersion) refuses(set render.Manifests) error {
	var problems render.Problems
	for _, m := range set {
		for _, p := range (podcheck.Kubelet{Version: string(v)}).Refuses(m.Content()) {
			problems = append(problems, render.Problem{Overlay: m.Overlay, Pod: m.String(), Field: p.Field, Message: fmt.Sprintf("%s (kubelet %s)", p.Message, v)})
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}
