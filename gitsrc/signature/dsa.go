package signature

import (
	"bytes"

	"golang.org/x/crypto/ssh"
)

// dsaKeyType identifies DSA keys, which golang.org/x/crypto/ssh cannot parse. They are recognized by type so that an
// old key does not invalidate the whole allowed signers file, and so that a DSA signature is rejected for the right
// reason.
const dsaKeyType = "ssh-dss"

// isDSAKey reports whether a public key in wire format is a DSA key.
func isDSAKey(wire []byte) bool {
	return bytes.HasPrefix(wire, ssh.Marshal(struct{ Type string }{dsaKeyType}))
}

// isSignedWithDSA reports whether a signature in OpenSSH's PROTOCOL.sshsig format was made with a DSA key.
func isSignedWithDSA(signature []byte) bool {
	var header struct {
		Version   uint32
		PublicKey []byte
		Rest      []byte `ssh:"rest"`
	}
	body, hasMagic := bytes.CutPrefix(signature, []byte("SSHSIG"))
	return hasMagic && ssh.Unmarshal(body, &header) == nil && isDSAKey(header.PublicKey)
}
