package review

import (
	"strconv"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const privilegedWarning = "the API server would no longer allow privileged Pods, so kube-proxy and most network and storage plugins " +
	"would get no new Pods; keep --allow-privileged=true, and limit such Pods with Pod Security"

// warnAboutPrivilegedPods warns about a change that turns --allow-privileged off or removes it, because its default is false
// (k8s.io/kubernetes/cmd/kube-apiserver/app/options). Running Pods keep running, so no node would notice.
func warnAboutPrivilegedPods(c *comparison) {
	const flag = "allow-privileged"
	for _, t := range c.transitions {
		_, current, _ := controlplane.FindAmong(t.before.ListPods(), controlplane.APIServer)
		wasAllowed, _ := strconv.ParseBool(current.Get(flag))
		for _, m := range t.after {
			next, isServer := controlplane.Find(m.Pod, controlplane.APIServer)
			isAllowed, _ := strconv.ParseBool(next.Get(flag))
			isKnown := next.IncompleteReason == "" && controlplane.IsResolved(next.Get(flag))
			if wasAllowed && isServer && isKnown && !isAllowed {
				c.warnings.addFor(t.Target, Finding{Pod: m.String(), Message: privilegedWarning})
			}
		}
	}
}
