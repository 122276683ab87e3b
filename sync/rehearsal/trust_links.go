package rehearsal

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file verifies single links of the trust table, as their receivers would.

func (l trustLink) verifyFrontProxy() error {
	switch {
	case l.to.Get(l.trusted) != "":
		return l.verifyCertificate(x509.ExtKeyUsageClientAuth)
	case l.hasCredential():
		return fmt.Errorf("%s has no --%s", l.to.Name, l.trusted)
	default:
		return errUnused
	}
}

func (l trustLink) verifyEtcdClient() error {
	listeners := listUsedListeners(l.from.Component, l.to.Component)
	if len(listeners) == 0 {
		return errUnused
	}
	if !slices.ContainsFunc(listeners, func(listener controlplane.Listener) bool { return requiresCertificate(l.to.Component, listener) }) {
		return nil
	}
	return l.verifyCertificate(x509.ExtKeyUsageClientAuth)
}

func (l trustLink) verifyEtcdServer() error {
	listeners := listUsedListeners(l.to.Component, l.from.Component)
	if len(listeners) == 0 {
		return errUnused
	}
	var hosts []string
	for _, listener := range listeners {
		if listener.HasTLS {
			hosts = append(hosts, listener.Host)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return l.verifyCertificate(x509.ExtKeyUsageServerAuth, hosts...)
}

// listUsedListeners returns the listeners of a member to which an API server connects, with the hosts that it uses for them.
// An address that the member does not name as its own belongs to another etcd, which may have another CA.
func listUsedListeners(server, member controlplane.Component) (used []controlplane.Listener) {
	listeners, _ := member.Listeners()
	for _, address := range server.EtcdServers() {
		target, _ := controlplane.ParseEndpoint(address) // No listener has the port of the zero value.
		isLocal := target.IsLoopback() || target.Host == controlplane.NodeIP || slices.Contains(member.List("advertise-client-urls"), address)
		for _, listener := range listeners {
			if listener.Flag == controlplane.EtcdClientURLs && listener.MayAccept(target) && (isLocal || listener.Endpoint == target) {
				listener.Endpoint = target
				used = append(used, listener)
			}
		}
	}
	return used
}

func verifyPeer(usage x509.ExtKeyUsage) func(trustLink) error {
	return func(l trustLink) error {
		listeners, _ := l.from.Listeners()
		hasTLS := slices.ContainsFunc(listeners, func(listener controlplane.Listener) bool { return isForPeers(listener) && listener.HasTLS })
		if !hasTLS || !l.hasCredential() {
			return errUnused
		}
		return l.verifyCertificate(usage)
	}
}

func (l trustLink) verifyAPIServer() error {
	if l.to.Get(l.trusted) == "" { // The controller manager then publishes the CA of its kubeconfig.
		return errUnused
	}
	return l.verifyCertificate(x509.ExtKeyUsageServerAuth)
}

func (l trustLink) verifyKubeletSigner() error {
	if l.to.Get(l.trusted) == "" { // The API server then accepts any kubelet.
		return errUnused
	}
	return l.verifySigner()
}

// verifySigner requires the signing CA itself among the trusted ones, because the controller manager issues certificates
// without a chain (k8s.io/kubernetes/pkg/controller/certificates/signer).
func (l trustLink) verifySigner() error {
	if !l.hasCredential() {
		return errUnused
	}
	chain, err := l.readCredential()
	if err != nil {
		return err
	}
	if len(chain) > 1 {
		return fmt.Errorf("%s has %d certificates, but a signer accepts only one", l.describeCredential(), len(chain))
	}
	trusted, err := l.to.readCertificates(l.trusted)
	if err != nil {
		return err
	}
	isSigner := func(ca *x509.Certificate) bool {
		return bytes.Equal(ca.RawSubject, chain[0].RawSubject) && bytes.Equal(ca.RawSubjectPublicKeyInfo, chain[0].RawSubjectPublicKeyInfo)
	}
	if !slices.ContainsFunc(trusted, isSigner) {
		return fmt.Errorf("%s is not in %s", l.describeCredential(), l.to.describeFlag(l.trusted))
	}
	return nil
}

func (l trustLink) verifyTokenKey() error {
	flag := l.credentials[0].key
	if l.from.Get(flag) == "" || l.to.Get(l.trusted) == "" {
		return errUnused
	}
	switch verifies, isKnown := keyring.Read(l.to.Settings, l.to.readFile).VerifiesTokensOf(l.from.Get(flag), l.from.readFile); {
	case !isKnown:
		return temppod.NewVerdictError(temppod.Skipped, "perch cannot read --%s or --%s", flag, l.trusted)
	case !verifies:
		return fmt.Errorf("the public key of %s is in no --%s of %s", l.from.describeFlag(flag), l.trusted, l.to.Name)
	default:
		return nil
	}
}

// verifyCertificate verifies the sender's certificate for a usage, and for each host that is known.
func (l trustLink) verifyCertificate(usage x509.ExtKeyUsage, hosts ...string) error {
	chain, err := l.readCredential()
	if err != nil {
		return err
	}
	trusted, err := l.to.readCertificates(l.trusted)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Intermediates: newPool(chain[1:]), KeyUsages: []x509.ExtKeyUsage{usage}}
	if l.to.Get(l.trusted) != "" { // Otherwise the receiver uses the CAs of the system, which kubeadm mounts from the host.
		options.Roots = newPool(trusted)
	}
	_, err = chain[0].Verify(options)
	for _, host := range hosts {
		if err == nil && controlplane.IsResolved(host) {
			err = chain[0].VerifyHostname(host)
		}
	}
	if err != nil {
		return fmt.Errorf("%s does not verify %s (%w)", l.to.describeFlag(l.trusted), l.describeCredential(), err)
	}
	names := strings.Join(l.to.Values(l.allowedNames), ",")
	if name := chain[0].Subject.CommonName; names != "" && controlplane.IsResolved(names) && !slices.Contains(strings.Split(names, ","), name) {
		return fmt.Errorf("--%s lacks %q, the name in %s", l.allowedNames, name, l.describeCredential())
	}
	return nil
}

// findCredential returns the first flags of the rule that the sender sets, or else the last ones.
func (l trustLink) findCredential() credentialFlags {
	for _, flags := range l.credentials {
		if l.from.Get(flags.certificate) != "" {
			return flags
		}
	}
	return l.credentials[len(l.credentials)-1]
}

func (l trustLink) hasCredential() bool { return l.from.Get(l.findCredential().certificate) != "" }

func (l trustLink) describeCredential() string {
	return l.from.describeFlag(l.findCredential().certificate)
}

// readCredential returns the sender's certificates, of which there is at least one. The agent may be unable to read their key.
func (l trustLink) readCredential() ([]*x509.Certificate, error) {
	flags := l.findCredential()
	if l.from.Get(flags.certificate) == "" || l.from.Get(flags.key) == "" {
		return nil, fmt.Errorf("%s lacks --%s or --%s", l.from.Name, flags.certificate, flags.key)
	}
	chain, err := l.from.readCertificates(flags.certificate)
	if err != nil {
		return nil, err
	}
	if key, err := l.from.readFile(l.from.Get(flags.key)); err == nil {
		if _, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[0].Raw}), key); err != nil {
			return nil, fmt.Errorf("%s is not the key of --%s", l.from.describeFlag(flags.key), flags.certificate)
		}
	}
	return chain, nil
}

// readCertificates returns the certificates in the file of a flag. There are none only if the flag is not set.
func (p party) readCertificates(flag string) ([]*x509.Certificate, error) {
	if p.Get(flag) == "" {
		return nil, nil
	}
	data, err := p.readFile(p.Get(flag))
	if err != nil {
		return nil, temppod.NewVerdictError(temppod.Skipped, "perch cannot read %s", p.describeFlag(flag))
	}
	all := certificates.ParseValid(data)
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no certificate", p.describeFlag(flag))
	}
	return all, nil
}

func (p party) describeFlag(flag string) string {
	if p.Get(flag) == "" {
		return fmt.Sprintf("%s without --%s", p.Name, flag)
	}
	return fmt.Sprintf("%s's --%s=%s", p.Name, flag, p.Get(flag))
}

func newPool(certificates []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return pool
}
