package rehearsal

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks that the controller manager keeps signing certificates. Without a key pair, it skips a signer silently
// (k8s.io/kubernetes/cmd/kube-controller-manager/app/certificates.go). The check reads the flags, because a request that stays
// unsigned would cost a timeout in each rehearsal of a cluster with an external signer.

var signersCheck = check{
	name: CheckSigners, success: "it keeps a key pair for each of its signers",
	impact: "unless an external signer takes over, kubelets could neither join nor renew their certificates",
}

// signers lists the signers as the flags name them. It omits legacy-unknown, for which the API accepts no new requests.
var signers = []string{"kubelet-client", "kubelet-serving", "kube-apiserver-client"}

// checkSigners adds its check to the result of each incoming controller manager, if the node has a signer to lose.
func checkSigners(change Change, results Results) {
	current := listSigners(change.Installed)
	if len(current) == 0 {
		return
	}
	for _, manager := range listComponents(change.Incoming, controlplane.ControllerManager) {
		results.addCheck(manager.Manifest.String(), signersCheck, compareSigners(change, current))
	}
}

func compareSigners(change Change, current []string) error {
	managers := listComponents(change.Resulting, controlplane.ControllerManager)
	switch {
	case change.isOverridden(CheckSigners):
		return errOverridden
	case slices.ContainsFunc(managers, func(m temppod.Component) bool { return m.IncompleteReason != "" }):
		return temppod.NewVerdictError(temppod.Skipped, "the settings of %s are not in its flags", controlplane.ControllerManager)
	case !slices.ContainsFunc(managers, temppod.Component.RunsSigner):
		return temppod.NewVerdictError(temppod.Skipped, "--controllers turns the signing controller off")
	}
	next := listSigners(change.Resulting)
	lost := slices.DeleteFunc(slices.Clone(current), func(signer string) bool { return slices.Contains(next, signer) })
	if len(lost) > 0 {
		return temppod.NewVerdictError(temppod.Failed, "its --cluster-signing-* flags no longer name a key pair for %s", strings.Join(lost, ", "))
	}
	return nil
}

// listSigners returns the signers for which some controller manager has a key pair.
func listSigners(manifests render.Manifests) []string {
	managers := listComponents(manifests, controlplane.ControllerManager)
	return slices.DeleteFunc(slices.Clone(signers), func(signer string) bool {
		return !slices.ContainsFunc(managers, func(m temppod.Component) bool { return hasSigner(m.Component, signer) })
	})
}

func hasSigner(manager controlplane.Component, signer string) bool {
	isSet := func(pair credentialFlags) bool {
		return manager.Get(pair.certificate) != "" && manager.Get(pair.key) != ""
	}
	return manager.RunsSigner() && slices.ContainsFunc(signerFlags(signer), isSet)
}
