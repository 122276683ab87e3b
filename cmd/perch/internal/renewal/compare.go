package renewal

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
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
		if paths := listChangedSettings(before.kubeconfig, after.kubeconfig); len(paths) > 0 {
			changes = append(changes, "the kubeconfig has changed at "+formatList(paths))
		}
	}
	return changes
}

// describeLifetimeChange returns an empty string if the lifetimes differ by no more than backdating or a leap day does.
func describeLifetimeChange(before, after, ca *x509.Certificate) string {
	old := findLifetime(before, ca)
	current := findLifetime(after, ca)
	if (current - old).Abs() <= max(time.Hour, old/100) {
		return ""
	}
	return fmt.Sprintf("the lifetime has changed from %s to %s", formatLifetime(old), formatLifetime(current))
}

// findLifetime returns the period for which a certificate was issued.
//
// Unless it is given a start, kubeadm lets a certificate start when its CA did (NewSignedCert in its package pkiutil), and
// releases without certificateValidityPeriod always issued for a year. Such a certificate seems to have an arbitrary
// lifetime of more than a year, whereas a configured one is a whole number of hours.
func findLifetime(c, ca *x509.Certificate) time.Duration {
	lifetime := c.NotAfter.Sub(c.NotBefore)
	isWholeHours := lifetime%time.Hour == 0 || lifetime%time.Hour == backdateDuration
	if c.NotBefore.Equal(ca.NotBefore) && lifetime > defaultLifetime && !isWholeHours {
		return defaultLifetime
	}
	return lifetime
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
