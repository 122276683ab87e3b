package renewal

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

const (
	day = 24 * time.Hour
	// defaultLifetime and backdateDuration are CertificateValidityPeriod and CertificateBackdate in kubeadm's constants.
	defaultLifetime  = 365 * day
	backdateDuration = 5 * time.Minute
)

// verifyIdentity returns an error unless the new certificate is valid, and keeps the issuer, names and groups of the old one.
func (c credential) verifyIdentity(before, after, ca *x509.Certificate) error {
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	usages := before.ExtKeyUsage
	if len(usages) == 0 {
		usages = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} // Verify would otherwise require server authentication.
	}
	if _, err := after.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: usages}); err != nil {
		return fmt.Errorf("it is not valid for the CA %s.crt: %w", c.ca, err)
	}
	lostNames := subtract(listNames(before), listNames(after))
	switch {
	case !isIssuedBy(before, ca):
		return fmt.Errorf("its issuer has changed from %q to %q", before.Issuer, after.Issuer)
	case after.IsCA && !before.IsCA:
		return errors.New("it has become a CA")
	case after.Subject.CommonName != before.Subject.CommonName:
		return fmt.Errorf("its common name has changed from %q to %q", before.Subject.CommonName, after.Subject.CommonName)
	case !slices.Equal(toSet(before.Subject.Organization), toSet(after.Subject.Organization)):
		return fmt.Errorf("its groups have changed from %q to %q", before.Subject.Organization, after.Subject.Organization)
	case len(lostNames) > 0:
		return fmt.Errorf("it no longer covers %q", lostNames)
	}
	return nil
}

// listChanges describes the differences that verifyIdentity allows, apart from dates and key material. kubeadm copies only
// the common name, the groups, the DNS names, the IP addresses and the extended key usages (certToConfig in its package
// renewal).
func listChanges(before, after version) (changes []string) {
	for _, property := range []struct {
		name string
		list func(*x509.Certificate) []string
	}{
		{"key type", listKeyType},
		{"subject", listSubject},
		{"list of names", listNames},
		{"list of usages", listUsages},
		{"list of extensions", listExtensions},
	} {
		old := property.list(before.leaf)
		current := property.list(after.leaf)
		if !slices.Equal(old, current) {
			changes = append(changes, fmt.Sprintf("the %s has changed from %s to %s", property.name, formatList(old), formatList(current)))
		}
	}
	if before.kubeconfig != nil {
		if paths := kubeconfig.ListChangedSettings(before.kubeconfig, after.kubeconfig); len(paths) > 0 {
			changes = append(changes, "the kubeconfig has changed at "+formatList(paths))
		}
	}
	return changes
}

// describeLifetimeChange returns an empty string if the lifetimes differ by no more than backdating or a leap day does.
func (t *target) describeLifetimeChange(after *x509.Certificate) string {
	current := estimateLifetime(after, t.authority, nil)
	if (current - t.lifetime).Abs() <= max(time.Hour, t.lifetime/100) {
		return ""
	}
	return fmt.Sprintf("the lifetime has changed from %s to %s", formatLifetime(t.lifetime), formatLifetime(current))
}

func setLifetimes(targets []*target) {
	for _, t := range targets {
		t.lifetime = estimateLifetime(t.before.leaf, t.authority, targets)
	}
}

// estimateLifetime returns the period for which a certificate was issued. If its dates do not show that, the period is that of
// the node's certificate that expires nearest to it, or else kubeadm's default.
func estimateLifetime(c, ca *x509.Certificate, others []*target) time.Duration {
	validity := c.NotAfter.Sub(c.NotBefore)
	if !isBackdatedToCA(c, ca) {
		return validity
	}
	others = slices.DeleteFunc(slices.Clone(others), func(t *target) bool {
		return t.hasOtherIssuer() || isBackdatedToCA(t.before.leaf, t.authority)
	})
	if len(others) == 0 {
		return min(validity, defaultLifetime)
	}
	distance := func(t *target) time.Duration { return t.before.leaf.NotAfter.Sub(c.NotAfter).Abs() }
	nearest := slices.MinFunc(others, func(a, b *target) int { return cmp.Compare(distance(a), distance(b)) }).before.leaf
	return min(validity, nearest.NotAfter.Sub(nearest.NotBefore))
}

// isBackdatedToCA reports whether a certificate starts when its CA did, although it was issued later. kubeadm does that unless
// it is given a start (NewSignedCert in its package pkiutil), as for the kubeconfigs of kubeadm init and join. A certificate
// that was created together with its CA is valid for a whole number of hours.
func isBackdatedToCA(c, ca *x509.Certificate) bool {
	remainder := c.NotAfter.Sub(c.NotBefore) % time.Hour
	return c.NotBefore.Equal(ca.NotBefore) && remainder != 0 && remainder != backdateDuration
}

func formatLifetime(lifetime time.Duration) string {
	if lifetime < 2*day {
		return lifetime.Round(time.Minute).String()
	}
	return fmt.Sprintf("%d days", lifetime.Round(day)/day)
}

// listKeyType returns the type of the key as kubeadm's encryptionAlgorithm spells it.
func listKeyType(c *x509.Certificate) []string {
	switch key := c.PublicKey.(type) {
	case *rsa.PublicKey:
		return []string{fmt.Sprintf("RSA-%d", key.N.BitLen())}
	case *ecdsa.PublicKey:
		return []string{fmt.Sprintf("ECDSA-P%d", key.Params().BitSize)}
	}
	return []string{c.PublicKeyAlgorithm.String()}
}

func listSubject(c *x509.Certificate) (attributes []string) {
	for _, attribute := range c.Subject.Names {
		attributes = append(attributes, fmt.Sprintf("%s=%q", attribute.Type, attribute.Value))
	}
	return toSet(attributes)
}

func listNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return toSet(names)
}

func listUsages(c *x509.Certificate) (usages []string) {
	// TLS itself needs these two, and kubeadm always sets them.
	if other := c.KeyUsage &^ (x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment); other != 0 {
		usages = append(usages, fmt.Sprintf("key usage %#x", int(other)))
	}
	for _, usage := range c.ExtKeyUsage {
		usages = append(usages, fmt.Sprint(usage))
	}
	for _, usage := range c.UnknownExtKeyUsage {
		usages = append(usages, usage.String())
	}
	return toSet(usages)
}

// comparedExtensions holds the extensions that identify keys or are compared by their meaning (RFC 5280, section 4.2.1): the
// subject key identifier, key usage, alternative names, basic constraints, authority key identifier and extended key usage.
var comparedExtensions = []string{"2.5.29.14", "2.5.29.15", "2.5.29.17", "2.5.29.19", "2.5.29.35", "2.5.29.37"}

func listExtensions(c *x509.Certificate) (extensions []string) {
	for _, extension := range c.Extensions {
		if id := extension.Id.String(); !slices.Contains(comparedExtensions, id) {
			extensions = append(extensions, fmt.Sprintf("%s=%x", id, extension.Value))
		}
	}
	return toSet(extensions)
}

// toSet returns the distinct items in sorted order.
func toSet(items []string) []string { return slices.Compact(slices.Sorted(slices.Values(items))) }

func subtract(items, others []string) []string {
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return slices.Contains(others, item) })
}

func formatList(items []string) string {
	if len(items) == 0 {
		return "none"
	}
	return strings.Join(items, ", ")
}
