package signature

import (
	"bytes"

	"golang.org/x/crypto/ssh"
)

// golang.org/x/crypto/ssh cannot parse DSA keys. They are recognized here by their type, so that an old key among the allowed signers does not invalidate
// the whole file, and so that a signature by one is refused for the right reason.
const dsaKeyType = "ssh-dss"

// isDSAKey reports whether a public key in wire format is a DSA key.
func isDSAKey(wire []byte) bool {
	return bytes.HasPrefix(wire, ssh.Marshal(struct{ Type string }{dsaKeyType}))
}

// isSignedWithDSA reports whether a signature in the format of OpenSSH's PROTOCOL.sshsig names a DSA key.
func isSignedWithDSA(signature []byte) bool {
	var header struct {
		Version   uint32
		PublicKey []byte
		Rest      []byte `ssh:"rest"`
	}
	body, hasMagic := bytes.CutPrefix(signature, []byte("SSHSIG"))
	return hasMagic && ssh.Unmarshal(body, &header) == nil && isDSAKey(header.PublicKey)
}
