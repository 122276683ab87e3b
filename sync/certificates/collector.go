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
	if c.seen[path] || len(c.seen) == maxFiles {
		return
	}
	c.seen[path] = true
	data, err := readRegularFile(path)
	if isKubeconfig(data) {
		var certificateFile string
		data, certificateFile, err = currentUserCertificate(data)
		if certificateFile != "" {
			// Like client-go, resolve a relative path against the kubeconfig's directory.
			if !filepath.IsAbs(certificateFile) {
				certificateFile = filepath.Join(filepath.Dir(file), certificateFile)
			}
			c.collectFile(ref, certificateFile)
		}
	}
	if data == nil && err == nil {
		return
	}
	certificate := Certificate{File: path, UsedBy: ref.usedBy}
	if err == nil {
		err = certificate.decodePEM(data)
	}
	// A file that is merely mounted may be unrelated, such as a log or an unused CA bundle.
	isLeaf := err == nil && !certificate.IsCA
	if !ref.expectsCertificate && !isLeaf {
		return
	}
	if err != nil {
		certificate.Problem = sanitize.Message(err.Error(), 500)
	}
	c.found = append(c.found, certificate)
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

// decodePEM sets the expiration from PEM data. For a chain, it uses the first certificate, which is the leaf. For a CA
// bundle, it uses the latest expiration, because one valid CA is sufficient and the bundle also contains the old CA
// during a rotation.
func (c *Certificate) decodePEM(data []byte) error {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		parsed, err := x509.ParseCertificate(block.Bytes)
		isFirst := c.NotAfter.IsZero()
		switch {
		case err != nil && isFirst:
			return fmt.Errorf("parse the first certificate: %w", err)
		case err != nil:
			// A bundle may contain certificates that Go cannot parse.
			continue
		case isFirst || parsed.NotAfter.After(c.NotAfter):
			c.NotAfter = parsed.NotAfter
			c.RenewBy = renewalDeadline(parsed)
		}
		if isFirst || parsed.NotBefore.Before(c.NotBefore) {
			c.NotBefore = parsed.NotBefore
		}
		c.IsCA = c.IsCA || parsed.IsCA
		if !c.IsCA {
			return nil
		}
	}
	if c.NotAfter.IsZero() {
		return errors.New("file contains no certificate")
	}
	return nil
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

// currentUserCertificate returns either the embedded client certificate of a kubeconfig's current user or the path of
// its file. Both are empty if the user authenticates with a token.
func currentUserCertificate(data []byte) (certificate []byte, file string, err error) {
	config, err := kubeconfig.Parse(data)
	if err != nil {
		return nil, "", fmt.Errorf("file is %w", err)
	}
	_, user, _ := config.Current() //nolint:errcheck // The certificate expires even if the context has no cluster.
	if len(user.ClientCertificateData) > 0 {
		return user.ClientCertificateData, "", nil
	}
	return nil, user.ClientCertificate, nil
}
