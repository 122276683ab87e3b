package certificates

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// maxRotationLeadTime is how long before its expiration a CA is announced. A rotation involves every node and every client.
const maxRotationLeadTime = 365 * 24 * time.Hour

// authorityFlagPattern matches the flags that name a CA. A certificate does not show its role, because `openssl req -x509` also
// marks a self-signed serving certificate as a CA.
var authorityFlagPattern = regexp.MustCompile(`ca-?(file|cert)|\bca\b|authority|root|trust|cluster-signing`)

// outsideFlagPattern matches the settings that name the CAs of services outside the cluster: an identity provider, a webhook,
// or, with SSL_CERT_FILE, whatever a program verifies with the system's CAs.
var outsideFlagPattern = regexp.MustCompile(`oidc|webhook-config-file|^ssl-cert-file$`)

// systemBundles lists the files in which distributions keep the public CAs (certFiles in crypto/x509, root_linux.go).
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
	"/etc/pki/tls/cacert.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/cert.pem",
}

// isOutsideTrust reports whether a setting names CAs that take no part in a rotation of the cluster's. In doubt, they do. The
// other flags of the control plane verify the cluster even with the system's bundle, to which its CA may have been added.
func isOutsideTrust(pod *corev1.Pod, setting, file string) bool {
	return outsideFlagPattern.MatchString(setting) || (slices.Contains(systemBundles, file) && len(controlplane.Detect(pod)) == 0)
}

// content holds what has been read for a Certificate.
type content struct {
	// certificates is a leaf with its chain, or a bundle. It is not empty.
	certificates []*x509.Certificate
	// serverCAs holds the CAs of the kubeconfig that uses the certificate.
	serverCAs []*x509.Certificate
	// isLeaf is true if a program presents the certificate. A self-signed one may be trusted as a CA too.
	isLeaf bool
	// isOfCluster is false if the file is used only for services outside the cluster.
	isOfCluster bool
}

// NeedsRotationSoon reports whether the end of a CA is to be announced, although it is no reason for a warning yet.
func (c Certificate) NeedsRotationSoon(now time.Time) bool {
	return !c.RotateFrom.IsZero() && now.After(c.RotateFrom) && !now.After(c.RenewBy)
}

// DescribeInvalidity returns why the dates of a result of Find make its file useless, or "". One valid CA is enough for a bundle.
func (c Certificate) DescribeInvalidity(now time.Time) string {
	isValid := func(ca *x509.Certificate) bool { return !now.Before(ca.NotBefore) && !now.After(ca.NotAfter) }
	switch {
	case c.content == nil, isValid(c.content.certificates[0]), c.IsCA && slices.ContainsFunc(c.content.certificates, isValid):
		return ""
	case now.After(c.NotAfter):
		return c.File + " has expired"
	default:
		return c.File + " is not valid yet"
	}
}

// setAuthorityDates gives each bundle the dates of the CA that matters. chains holds the leaves that are in use besides those in all.
func setAuthorityDates(all []Certificate, chains [][]*x509.Certificate) {
	for _, c := range all {
		if c.content != nil && c.content.isLeaf {
			chains = append(chains, c.content.certificates)
		}
	}
	for i := range all {
		c := &all[i]
		if c.content == nil || !c.IsCA {
			continue
		}
		ca := selectAuthority(c.content.certificates, chains)
		c.NotBefore = slices.MinFunc(c.content.certificates, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) }).NotBefore
		c.NotAfter = ca.NotAfter
		c.RenewBy = renewalDeadline(ca)
		c.RotateFrom = ca.NotAfter.Add(-min(maxRotationLeadTime, ca.NotAfter.Sub(ca.NotBefore)/10))
	}
}

// selectAuthority returns the CA with whose expiration the first leaf stops verifying. If the bundle verifies no leaf, that is the
// CA that expires last.
func selectAuthority(bundle []*x509.Certificate, chains [][]*x509.Certificate) *x509.Certificate {
	if len(bundle) == 1 { // This spares an idle node the signature checks.
		return bundle[0]
	}
	compareExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	needed := []*x509.Certificate{slices.MaxFunc(bundle, compareExpiry)}
	for _, chain := range chains {
		if issuers := listIssuers(bundle, chain); len(issuers) > 0 {
			needed = append(needed, slices.MaxFunc(issuers, compareExpiry))
		}
	}
	return slices.MinFunc(needed, compareExpiry)
}

// listIssuers returns the CAs that have signed a certificate of a chain, whatever their dates.
func listIssuers(bundle, chain []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(bundle), func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawIssuer, ca.RawSubject) && ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
		})
	})
}

// IsIssuedBy reports whether a file holds a leaf from one of the CAs in PEM data.
func IsIssuedBy(file string, authorities []byte) bool {
	data, _ := readRegularFile(file) // Whatever cannot be read has no certificates.
	chain, _ := parsePEM(data)
	bundle, _ := parsePEM(authorities)
	return len(chain) > 0 && !chain[0].IsCA && len(listIssuers(bundle, chain[:1])) > 0
}

// hashAuthorities ignores the order and the encoding, which a tool may change when it renews a kubeconfig.
func hashAuthorities(bundle []*x509.Certificate) string {
	var all [][]byte
	for _, ca := range bundle {
		all = append(all, ca.Raw)
	}
	slices.SortFunc(all, bytes.Compare)
	sum := sha256.Sum256(slices.Concat(all...))
	return hex.EncodeToString(sum[:])
}
