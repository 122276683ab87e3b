package certificates

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// These limits leave ample room: a control plane references about fifteen files, and a system CA bundle is about 250
// KB.
const (
	maxFiles     = 100
	maxFileBytes = 1 << 20
)

// reference describes how a file is referenced.
type reference struct {
	// usedBy is the component that references the file.
	usedBy string
	// resolveHostPath converts the referenced path to a path on the host.
	resolveHostPath func(file string) (string, error)
	// expectsCertificate is true if the file is referenced as a certificate, and false if it is merely mounted.
	expectsCertificate bool
	// isAuthority is true if a flag names the file as a CA.
	isAuthority bool
	// isForOutside is true if the file is referenced for services outside the cluster.
	isForOutside bool
	// serverCAs holds the CAs of the kubeconfig through which the file is referenced.
	serverCAs []*x509.Certificate
}

// collector accumulates certificates. It reads each file at most once.
type collector struct {
	found []Certificate
	seen  map[string]bool
}

// collectFile adds the certificate in a file, if the file exists and contains one.
func (c *collector) collectFile(ref reference, file string) {
	path, err := ref.resolveHostPath(file)
	if err != nil {
		// The file is not on the host.
		return
	}
	if i := slices.IndexFunc(c.found, func(found Certificate) bool { return found.File == path }); i >= 0 {
		c.found[i].addRole(ref)
	}
	if c.seen[path] || len(c.seen) == maxFiles {
		return
	}
	c.seen[path] = true
	data, err := readRegularFile(path)
	if isKubeconfig(data) {
		data, err = c.collectKubeconfig(&ref, file, data)
	}
	if data == nil && err == nil {
		return
	}
	certificate := Certificate{File: path, UsedBy: ref.usedBy}
	if err == nil {
		err = certificate.decodePEM(data, ref)
	}
	// A file that is merely mounted may be unrelated, such as a log or an unused CA bundle.
	isLeaf := err == nil && !certificate.content.certificates[0].IsCA
	if !ref.expectsCertificate && !isLeaf {
		return
	}
	if err != nil {
		certificate.Problem = sanitize.Message(err.Error(), 500)
	}
	certificate.addRole(ref)
	c.found = append(c.found, certificate)
}

// addRole records whether a reference uses the certificate as a CA or as a leaf, and whether for the cluster.
func (c *Certificate) addRole(ref reference) {
	if c.content == nil {
		return
	}
	if ref.expectsCertificate && !ref.isForOutside { // A mount says nothing about a file that a flag has named.
		c.content.isOfCluster = true
	}
	all := c.content.certificates
	switch isBundle := all[0].IsCA && len(all) > 1; {
	case ref.isAuthority, isBundle:
		c.IsCA = true
	case ref.expectsCertificate, !c.IsCA: // A mount does not make a leaf of a CA.
		c.content.isLeaf = true
	}
}

// readRegularFile returns the content of a file, or nil if the path is missing or is not a regular file. A flag may
// refer to a directory, and a Pod may mount a socket.
func readRegularFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return nil, err
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("file exceeds %d bytes", maxFileBytes)
	}
	// O_NONBLOCK prevents blocking if the file has been replaced with a FIFO.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	return io.ReadAll(io.LimitReader(file, maxFileBytes))
}

// decodePEM sets the content, and the dates of the first certificate, which is the leaf of a chain.
func (c *Certificate) decodePEM(data []byte, ref reference) error {
	all, err := parsePEM(data)
	if err != nil {
		return err
	}
	c.content = &content{certificates: all, serverCAs: ref.serverCAs, isOfCluster: !ref.isForOutside}
	c.NotBefore = all[0].NotBefore
	c.NotAfter = all[0].NotAfter
	c.RenewBy = renewalDeadline(all[0])
	return nil
}

// parsePEM returns at least one certificate, or an error.
func parsePEM(data []byte) (all []*x509.Certificate, err error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		if parsed, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, parsed)
		} else if len(all) == 0 { // The rest of a bundle may contain certificates that Go cannot parse.
			return nil, fmt.Errorf("parse the first certificate: %w", err)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("file contains no certificate")
	}
	return all, nil
}

// maxRenewalLeadTime is how long before its expiration a long-lived certificate, such as kubeadm's one-year
// certificates, should be renewed. It is long enough to include a monthly maintenance window.
const maxRenewalLeadTime = 30 * 24 * time.Hour

// renewalDeadline returns the time by which a certificate should be renewed. The lead time is at most a tenth of the
// lifetime, because automatically rotated certificates are shorter-lived and are renewed before that point. The kubelet
// rotates its certificate after 70 to 90% of the lifetime (k8s.io/client-go/util/certificate, nextRotationDeadline).
func renewalDeadline(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-min(maxRenewalLeadTime, c.NotAfter.Sub(c.NotBefore)/10))
}

func isKubeconfig(data []byte) bool {
	return bytes.Contains(data, []byte("clusters")) && !bytes.Contains(data, []byte("-----BEGIN"))
}

// collectKubeconfig adds the CAs of a kubeconfig to ref. It returns the embedded client certificate of the current user, or else
// collects the file with that certificate. A user with a token has neither.
func (c *collector) collectKubeconfig(ref *reference, file string, data []byte) (certificate []byte, err error) {
	config, err := kubeconfig.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("file is %w", err)
	}
	config.ResolvePaths(filepath.Dir(file))
	cluster, user, _ := config.Current() //nolint:errcheck // The certificate expires even if the context has no cluster.
	authorities := cluster.CertificateAuthorityData
	if path, err := ref.resolveHostPath(cluster.CertificateAuthority); err == nil && len(authorities) == 0 {
		authorities, _ = readRegularFile(path) // An unreadable file has no CAs.
	}
	ref.serverCAs, _ = parsePEM(authorities) // A kubeconfig needs none.
	if len(user.ClientCertificateData) > 0 {
		return user.ClientCertificateData, nil
	}
	if user.ClientCertificate != "" {
		c.collectFile(*ref, user.ClientCertificate)
	}
	return nil, nil
}

// ParseValid returns the valid certificates in PEM data. It skips all other blocks, whatever their type.
func ParseValid(data []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, certificate)
		}
	}
	return all
}
