package guard

import (
	"slices"
	"strconv"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file finds what a component would lose because a flag is left out. A rehearsal does not notice these drops,
// because it supplies its own flag, or because the loss shows only much later. TestSweep_DropsEachFlagAndMount lists the
// verdict for each flag and mount of kubeadm.

// optionalFunction is something that a component does only if a flag asks for it.
type optionalFunction struct {
	component, flag string
	// isOn reports whether the function works.
	isOn func(controlplane.Settings) bool
	// isTurnedOff reports whether the settings say that it must not.
	isTurnedOff func(controlplane.Settings) bool
	// isNeedless, if not nil, reports whether the node's API server has no use for the function.
	isNeedless func(server controlplane.Settings) bool
	// reason describes the loss, and the way to cause it on purpose.
	reason string
}

var optionalFunctions = []optionalFunction{
	// See Validate in k8s.io/apiserver/pkg/server/options/etcd.go.
	{
		component: apiServer, flag: "etcd-servers",
		isOn:        hasFlag("etcd-servers"),
		isTurnedOff: func(controlplane.Settings) bool { return false },
		reason:      "the API server would exit, because it has no etcd; keep the flag",
	},
	newClientFunction(controllerManager),
	newClientFunction(scheduler),
	{
		component: apiServer, flag: bootstrapTokenFlag,
		isOn:        acceptsBootstrapTokens,
		isTurnedOff: hasFlag(bootstrapTokenFlag),
		reason:      "no node could join with a token; keep the flag, or set it to false",
	},
	newHeaderFunction("requestheader-username-headers", "users"),
	newHeaderFunction("requestheader-group-headers", "groups"),
	newHeaderFunction("requestheader-extra-headers-prefix", "extra attributes"),
	// This controller is not among the default ones (k8s.io/kubernetes/cmd/kube-controller-manager/app/bootstrap.go).
	{
		component: controllerManager, flag: "controllers",
		isOn:        listsController("bootstrapsigner", "bootstrap-signer-controller"),
		isTurnedOff: listsController("-bootstrapsigner", "-bootstrap-signer-controller"),
		isNeedless:  func(server controlplane.Settings) bool { return !acceptsBootstrapTokens(server) },
		reason:      "nothing would sign cluster-info, so no node could join with a new token; list bootstrapsigner, or -bootstrapsigner",
	},
	// Without a key, the controller is skipped (k8s.io/kubernetes/cmd/kube-controller-manager/app/service_accounts.go).
	{
		component: controllerManager, flag: tokenControllerKeyFlag,
		isOn:        hasFlag(tokenControllerKeyFlag),
		isTurnedOff: listsController("-serviceaccount-token", "-serviceaccount-token-controller"),
		isNeedless:  hasFlag("service-account-signing-endpoint"), // An external signer keeps its key to itself.
		reason:      "new Secrets for service accounts would get no token; keep the flag, or list -serviceaccount-token in --controllers",
	},
}

const (
	bootstrapTokenFlag     = "enable-bootstrap-token-auth"
	tokenControllerKeyFlag = "service-account-private-key-file"
	frontProxyCAFlag       = "requestheader-client-ca-file"
)

// newClientFunction describes the kubeconfig of a client. Without it, the client looks for the token of a service account,
// which no static Pod has (k8s.io/client-go/tools/clientcmd, BuildConfigFromFlags).
func newClientFunction(component string) optionalFunction {
	return optionalFunction{
		component: component, flag: "kubeconfig",
		isOn:        hasFlag("kubeconfig"),
		isTurnedOff: func(s controlplane.Settings) bool { return s.Get("config") != "" || s.Get("master") != "" },
		reason:      component + " would exit, because it has no API server; keep the flag",
	}
}

// newHeaderFunction describes a flag that names headers of the front proxy. An API server also accepts those from its peers
// (k8s.io/apiserver/pkg/util/peerproxy).
func newHeaderFunction(flag, content string) optionalFunction {
	hasCA := hasFlag(frontProxyCAFlag)
	return optionalFunction{
		component: apiServer, flag: flag,
		isOn:        func(s controlplane.Settings) bool { return hasCA(s) && hasFlag(flag)(s) },
		isTurnedOff: func(s controlplane.Settings) bool { return !hasCA(s) },
		reason:      "requests through a front proxy would lose their " + content + "; keep the flag",
	}
}

func acceptsBootstrapTokens(server controlplane.Settings) bool {
	isEnabled, _ := strconv.ParseBool(server.Get(bootstrapTokenFlag)) // An unset flag is false.
	return isEnabled
}

func hasFlag(flag string) func(controlplane.Settings) bool {
	return func(s controlplane.Settings) bool { return s.Get(flag) != "" }
}

func listsController(names ...string) func(controlplane.Settings) bool {
	return func(s controlplane.Settings) bool {
		entries := strings.Split(strings.Join(s.Values("controllers"), ","), ",")
		return slices.ContainsFunc(entries, func(entry string) bool { return slices.Contains(names, entry) })
	}
}

// checkDroppedFlags objects to each function that some Pod of the node has, and that none would have or turn off.
func checkDroppedFlags(before, after render.Manifests) (objections []Objection) {
	_, server, hasServer := controlplane.FindAmong(withoutStandIns(after).ListPods(), apiServer)
	for _, function := range optionalFunctions {
		if hasServer && function.isNeedless != nil && function.isNeedless(server.Settings) {
			continue
		}
		next := findInstances(withoutStandIns(after), function.component)
		wasOn := slices.ContainsFunc(findInstances(withoutStandIns(before), function.component), func(p instance) bool {
			return function.isOn(p.settings)
		})
		isDecided := slices.ContainsFunc(next, func(p instance) bool {
			isUnknown := !controlplane.IsResolved(p.settings.Get(function.flag))
			return isUnknown || function.isOn(p.settings) || function.isTurnedOff(p.settings)
		})
		if !wasOn || isDecided || len(next) == 0 {
			continue
		}
		objection := DroppedFlag.Object(function.reason, next[0].name, function.flag)
		objections = append(objections, objection.attribute(next[0].name, harm{component: function.component, detail: function.flag}))
	}
	return objections
}
