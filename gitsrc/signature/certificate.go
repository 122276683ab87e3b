package signature

import (
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// checkCertificate says whether the authority, which is known, made this certificate for that principal and time.
func checkCertificate(cert *ssh.Certificate, name string, at time.Time) error {
	if cert.CertType != ssh.UserCert {
		return refuse(NotAllowed, "it is signed with the certificate of a host; sign with that of a person")
	}
	if err := strong(cert.SignatureKey, cert.Signature); err != nil {
		return err
	}
	unix := uint64(at.Unix())
	switch {
	case unix < cert.ValidAfter:
		return refuse(NotYetValid, "the certificate of %q begins later than %s; sign anew then", sanitize.Text(name, 80), date(at))
	case unix >= cert.ValidBefore:
		return refuse(Expired, "the certificate of %q ended before %s; have it renewed, and sign anew", sanitize.Text(name, 80), date(at))
	}
	checker := ssh.CertChecker{Clock: func() time.Time { return at }}
	if err := checker.CheckCert(name, cert); err != nil {
		return refuse(Broken, "the certificate of %q does not hold: %v; have it made anew, and sign anew", sanitize.Text(name, 80), err)
	}
	return nil
}
