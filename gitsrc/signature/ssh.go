package signature

import (
	"bytes"
	"crypto/rsa"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// gitNamespace is the SSH signature namespace that Git uses. It prevents a file signature from being used as a commit
// signature.
const gitNamespace = "git"

// verifySSH verifies the SSH signature of an object and returns the signer.
func (t trustStore) verifySSH(object signedObject, principals []string, now time.Time) (Signer, error) {
	body, err := decodeSingleBlock(object.signature, "SSH SIGNATURE")
	if err != nil {
		return Signer{}, newVerificationError(ReasonInvalid, "malformed SSH signature: %v; sign again", err)
	}
	if isSignedWithDSA(body) {
		return Signer{}, newVerificationError(ReasonUnsupported, "SSH signature uses a DSA key, which is too weak; "+
			"sign with an ed25519 key")
	}
	sig, err := sshsig.ParseSignature(body)
	if errors.Is(err, sshsig.ErrUnsupportedHashAlgorithm) || errors.Is(err, sshsig.ErrUnsupportedSignatureVersion) {
		return Signer{}, newVerificationError(ReasonUnsupported, "unsupported SSH signature: %v; sign with Git", err)
	}
	if err != nil {
		return Signer{}, newVerificationError(ReasonInvalid, "failed to parse SSH signature: %v; sign again", err)
	}
	if err := checkSSHPolicy(sig); err != nil {
		return Signer{}, err
	}
	signer, err := t.findSSHSigner(sig.PublicKey, principals, object.signedAt, now)
	if err != nil {
		return Signer{}, err
	}
	if err := sshsig.Verify(bytes.NewReader(object.payload), sig, sig.PublicKey, sig.HashAlgorithm, gitNamespace); err != nil {
		return Signer{}, newVerificationError(ReasonInvalid, "signature of %s does not match: %v; "+
			"the content was modified after signing, or a FIDO key was used without user presence; sign again", signer, err)
	}
	return signer, nil
}

// checkSSHPolicy checks the namespace, algorithms and format of a signature, regardless of its signer.
func checkSSHPolicy(sig *sshsig.Signature) error {
	if sig.Namespace != gitNamespace {
		return newVerificationError(ReasonNotAllowed, "SSH signature has namespace %q instead of git; sign with Git",
			sanitize.Text(sig.Namespace, 80))
	}
	key := sig.PublicKey
	if cert, ok := key.(*ssh.Certificate); ok {
		key = cert.Key
	}
	if err := checkSSHAlgorithms(key, sig.Signature); err != nil {
		return err
	}
	// ssh-keygen rejects trailing data in a signature. The library preserves it because FIDO signatures have additional
	// fields there.
	if len(sig.Signature.Rest) != 0 && !strings.HasPrefix(key.Type(), "sk-") {
		return newVerificationError(ReasonInvalid, "trailing data after the SSH signature; sign again")
	}
	return nil
}

// checkSSHAlgorithms rejects weak keys and hashes. The library would accept SHA-1 from an RSA key in a certificate.
func checkSSHAlgorithms(key ssh.PublicKey, sig *ssh.Signature) error {
	formats := map[string][]string{
		ssh.KeyAlgoED25519:    {ssh.KeyAlgoED25519},
		ssh.KeyAlgoSKED25519:  {ssh.KeyAlgoSKED25519},
		ssh.KeyAlgoSKECDSA256: {ssh.KeyAlgoSKECDSA256},
		ssh.KeyAlgoECDSA256:   {ssh.KeyAlgoECDSA256},
		ssh.KeyAlgoECDSA384:   {ssh.KeyAlgoECDSA384},
		ssh.KeyAlgoECDSA521:   {ssh.KeyAlgoECDSA521},
		ssh.KeyAlgoRSA:        {ssh.KeyAlgoRSASHA256, ssh.KeyAlgoRSASHA512},
	}[key.Type()]
	if !slices.Contains(formats, sig.Format) {
		return newVerificationError(ReasonUnsupported, "unsupported SSH signature format %q for key type %q; "+
			"sign with an ed25519, ecdsa or rsa key, without SHA-1", sanitize.Text(sig.Format, 80), sanitize.Text(key.Type(), 80))
	}
	if public, ok := key.(ssh.CryptoPublicKey); ok {
		if k, ok := public.CryptoPublicKey().(*rsa.PublicKey); ok && k.N.BitLen() < 2048 {
			return newVerificationError(ReasonUnsupported, "SSH key %s has only %d bits, which is too weak; "+
				"sign with an ed25519 key", ssh.FingerprintSHA256(key), k.N.BitLen())
		}
	}
	return nil
}

// findSSHSigner returns the owner of a key after checking that the key is valid both at signedAt and now.
func (t trustStore) findSSHSigner(key ssh.PublicKey, principals []string, signedAt, now time.Time) (Signer, error) {
	cert, _ := key.(*ssh.Certificate)
	fingerprint := ssh.FingerprintSHA256(key)
	wire := key.Marshal()
	if cert != nil {
		fingerprint = ssh.FingerprintSHA256(cert.Key)
		wire = cert.SignatureKey.Marshal()
	}
	refusal := newVerificationError(ReasonUnknownKey, "signed by SSH key %s, which is not in %q; "+
		"add the key if its owner is authorized to change this node", fingerprint, t.fileNames)
	for _, line := range t.signers {
		if line.isAuthority != (cert != nil) || !bytes.Equal(line.key, wire) {
			continue
		}
		name, err := line.authorize(fingerprint, cert, principals, signedAt, now)
		if err == nil {
			return Signer{"ssh", sanitize.Text(name, 200), fingerprint}, nil
		}
		refusal = err
	}
	return Signer{}, refusal
}

// authorize returns the principal as which this line allows the key to sign.
func (s allowedSigner) authorize(fingerprint string, cert *ssh.Certificate, principals []string, signedAt, now time.Time) (string, error) {
	if s.namespaces != "" && !matchesPatternList(gitNamespace, s.namespaces) {
		return "", newVerificationError(ReasonNotAllowed,
			"line %d of the allowed signers file restricts SSH key %s to the namespaces %q; add git to the list",
			s.line, fingerprint, s.namespaces)
	}
	names := principals
	if cert != nil {
		// A certificate without principals matches none, because it would otherwise be valid for all of them.
		names = cert.ValidPrincipals
	} else if len(names) == 0 {
		// Git obtains the same list from ssh-keygen -Y find-principals.
		names = strings.Split(s.principals, ",")
	}
	name, ok := findPrincipal(names, s.principals, principals)
	if !ok {
		return "", newVerificationError(ReasonNotAllowed, "line %d of the allowed signers file assigns SSH key %s to %q, "+
			"which matches no name in principals or in the certificate; "+
			"add the signer if they are authorized to change this node", s.line, fingerprint, s.principals)
	}
	// Check the current time as well, because the holder of an expired key could backdate the object.
	for _, t := range []time.Time{signedAt, now} {
		switch {
		case !s.validAfter.IsZero() && t.Before(s.validAfter):
			return "", newVerificationError(ReasonNotYetValid, "SSH key %s of %s is not valid until %s (checked for %s); "+
				"sign again once it is valid", fingerprint, name, formatTime(s.validAfter), formatTime(t))
		case !s.validBefore.IsZero() && !t.Before(s.validBefore):
			return "", newVerificationError(ReasonExpired, "SSH key %s of %s expired at %s (checked for %s); "+
				"sign again with a different key", fingerprint, name, formatTime(s.validBefore), formatTime(t))
		}
		if cert != nil {
			if err := checkCertificate(cert, name, t); err != nil {
				return "", err
			}
		}
	}
	return name, nil
}
