package rehearsal

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file compares who trusts whom before and after a change. It judges the files of this node against the flags of this
// node, because those of other nodes are unknown and may be ahead or behind.
// Trying the connections instead would need the real etcd, an aggregated API and a signature of the real CA.

// trustRule states that a receiver must accept what a sender presents or signs.
type trustRule struct {
	sender, receiver string
	// credentials lists the sender's flags, of which the first that is set counts, and trusted is the receiver's flag.
	credentials []credentialFlags
	trusted     string
	// allowedNames is the receiver's flag that limits the common name of a client. It may be empty.
	allowedNames string
	// verify returns nil if the rule holds, errUnused if it does not apply, and a VerdictError if that is unknown.
	verify func(trustLink) error
	impact string
}

// credentialFlags names a certificate and its key. A key for tokens has no certificate.
type credentialFlags struct{ certificate, key string }

func signerFlags(signer string) []credentialFlags {
	return []credentialFlags{
		{"cluster-signing-" + signer + "-cert-file", "cluster-signing-" + signer + "-key-file"},
		{"cluster-signing-cert-file", "cluster-signing-key-file"},
	}
}

var trustRules = []trustRule{
	{
		sender: controlplane.APIServer, credentials: []credentialFlags{{"proxy-client-cert-file", "proxy-client-key-file"}},
		receiver: controlplane.APIServer, trusted: "requestheader-client-ca-file", allowedNames: "requestheader-allowed-names",
		verify: trustLink.verifyFrontProxy, impact: "aggregated APIs would reject the API server",
	},
	{
		sender: controlplane.APIServer, credentials: []credentialFlags{{"etcd-certfile", "etcd-keyfile"}},
		receiver: controlplane.Etcd, trusted: "trusted-ca-file",
		verify: trustLink.verifyEtcdClient, impact: "etcd would reject the API server",
	},
	{
		sender: controlplane.Etcd, credentials: []credentialFlags{{"cert-file", "key-file"}},
		receiver: controlplane.APIServer, trusted: "etcd-cafile",
		verify: trustLink.verifyEtcdServer, impact: "the API server would reject etcd",
	},
	{
		sender: controlplane.Etcd, credentials: []credentialFlags{{"peer-client-cert-file", "peer-client-key-file"}, {"peer-cert-file", "peer-key-file"}},
		receiver: controlplane.Etcd, trusted: "peer-trusted-ca-file", allowedNames: "peer-cert-allowed-cn",
		verify: verifyPeer(x509.ExtKeyUsageClientAuth), impact: "members with these flags would reject each other",
	},
	{
		sender: controlplane.Etcd, credentials: []credentialFlags{{"peer-cert-file", "peer-key-file"}},
		receiver: controlplane.Etcd, trusted: "peer-trusted-ca-file",
		verify: verifyPeer(x509.ExtKeyUsageServerAuth), impact: "members with these flags would reject each other",
	},
	{
		sender: controlplane.APIServer, credentials: []credentialFlags{{"tls-cert-file", "tls-private-key-file"}},
		receiver: controlplane.ControllerManager, trusted: "root-ca-file",
		verify: trustLink.verifyAPIServer, impact: "Pods would reject the API server",
	},
	{
		sender: controlplane.ControllerManager, credentials: signerFlags("kubelet-client"),
		receiver: controlplane.APIServer, trusted: "client-ca-file",
		verify: trustLink.verifySigner, impact: "kubelets would be rejected when they join or rotate their certificates",
	},
	{
		sender: controlplane.ControllerManager, credentials: signerFlags("kube-apiserver-client"),
		receiver: controlplane.APIServer, trusted: "client-ca-file",
		verify: trustLink.verifySigner, impact: "new client certificates would be rejected",
	},
	{
		sender: controlplane.ControllerManager, credentials: signerFlags("kubelet-serving"),
		receiver: controlplane.APIServer, trusted: "kubelet-certificate-authority",
		verify: trustLink.verifyKubeletSigner, impact: "kubectl logs and exec would fail once kubelets rotate their serving certificates",
	},
	{
		sender: controlplane.ControllerManager, credentials: []credentialFlags{{key: "service-account-private-key-file"}},
		receiver: controlplane.APIServer, trusted: "service-account-key-file",
		verify: trustLink.verifyTokenKey, impact: "new tokens in Secrets would be rejected",
	},
	{
		sender: controlplane.APIServer, credentials: []credentialFlags{{key: "service-account-signing-key-file"}},
		receiver: controlplane.APIServer, trusted: "service-account-key-file",
		verify: trustLink.verifyTokenKey, impact: "the tokens of new Pods would be rejected",
	},
}

var errUnused = errors.New("the components do not use this credential")

// trustLink is a rule between two components of a node.
type trustLink struct {
	*trustRule
	from, to party
}

// party is a component whose files can be read.
type party struct {
	controlplane.Component
	manifest render.Manifest
	files    *volumes.Dir
}

func (r *Rehearser) newParty(c temppod.Component) party {
	return party{Component: c.Component, manifest: c.Manifest, files: r.RealVolumes}
}

func (p party) readFile(file string) ([]byte, error) {
	return p.files.ReadMountedFile(p.manifest, p.Container, file)
}

// checkTrust adds the trust check to the result of each incoming Pod that takes part in a link.
func (r *Rehearser) checkTrust(change Change, results Results) {
	current := r.listTrustLinks(change.Installed)
	next := r.listTrustLinks(change.Resulting)
	for _, m := range change.Incoming {
		own := slices.DeleteFunc(slices.Clone(next), func(link trustLink) bool {
			return link.from.manifest.File != m.File && link.to.manifest.File != m.File
		})
		switch {
		case len(own) == 0:
		case change.isOverridden(CheckTrust):
			results.addCheck(m.String(), trustCheck, errOverridden)
		default:
			results.addCheck(m.String(), trustCheck, compareTrust(current, own))
		}
	}
}

func (r *Rehearser) listTrustLinks(manifests render.Manifests) (links []trustLink) {
	for i, rule := range trustRules {
		for _, sender := range listComponents(manifests, rule.sender) {
			for _, receiver := range listComponents(manifests, rule.receiver) {
				if rule.sender != rule.receiver || sender.Manifest.File == receiver.Manifest.File {
					links = append(links, trustLink{trustRule: &trustRules[i], from: r.newParty(sender), to: r.newParty(receiver)})
				}
			}
		}
	}
	return links
}

// compareTrust fails if a link that holds now would not hold anymore. It names all such links, because the override covers all.
func compareTrust(current, next []trustLink) (outcome error) {
	var lost []string
	for _, link := range next {
		err := link.check()
		if err == nil || errors.Is(err, errUnused) {
			continue
		}
		if temppod.VerdictOf(err) != "" {
			outcome = err
			continue
		}
		before := errUnused
		if i := slices.IndexFunc(current, link.isSameAs); i >= 0 {
			before = current[i].check()
		}
		isListed := slices.ContainsFunc(lost, func(text string) bool { return strings.HasPrefix(text, err.Error()) })
		switch {
		case temppod.VerdictOf(before) == temppod.Skipped:
			outcome = before
		case before == nil && !isListed:
			lost = append(lost, fmt.Sprintf("%v, so %s", err, link.impact))
		}
	}
	if len(lost) > 0 {
		return temppod.NewVerdictError(temppod.Failed, "%s", strings.Join(lost, "; "))
	}
	return outcome
}

func (l trustLink) isSameAs(other trustLink) bool {
	return l.trustRule == other.trustRule && l.from.manifest.String() == other.from.manifest.String() && l.to.manifest.String() == other.to.manifest.String()
}

func (l trustLink) check() error {
	for _, p := range []party{l.from, l.to} {
		if p.IncompleteReason != "" || p.Get("config-file") != "" {
			return temppod.NewVerdictError(temppod.Skipped, "the settings of %s are not in its flags", p.Name)
		}
	}
	return l.verify(l)
}
