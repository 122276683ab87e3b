package signature

import (
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// checkCertificate verifies that a certificate from a trusted authority is valid for the given principal and time.
func checkCertificate(cert *ssh.Certificate, name string, at time.Time) error {
	if cert.CertType != ssh.UserCert {
		return newVerificationError(ReasonNotAllowed, "signed with a host certificate; sign with a user certificate")
	}
	if err := checkSSHAlgorithms(cert.SignatureKey, cert.Signature); err != nil {
		return err
	}
	unix := uint64(at.Unix())
	switch {
	case unix < cert.ValidAfter:
		return newVerificationError(ReasonNotYetValid, "certificate of %q is not yet valid at %s; "+
			"sign again once it is valid", sanitize.Text(name, 80), formatTime(at))
	case unix >= cert.ValidBefore:
		return newVerificationError(ReasonExpired, "certificate of %q expired before %s; renew it and sign again",
			sanitize.Text(name, 80), formatTime(at))
	}
	checker := ssh.CertChecker{Clock: func() time.Time { return at }}
	if err := checker.CheckCert(name, cert); err != nil {
		return newVerificationError(ReasonInvalid, "certificate of %q is invalid: %v; reissue it and sign again",
			sanitize.Text(name, 80), err)
	}
	return nil
}
