package explain

import (
	"crypto/sha256"
	"fmt"

	"github.com/perch-gitops/perch/render/configmap"
)

// shown is a file as a diff shows it: of a Secret's, only whether it is another one.
func shown(file configmap.File) string {
	if file.Encrypted != nil {
		return fmt.Sprintf("an encrypted file with the digest %.12s\n", file.Encrypted.Digest)
	}
	if file.Secret {
		sum := sha256.Sum256(file.Data)
		return fmt.Sprintf("a Secret's file with the digest %x\n", sum[:6])
	}
	return text(file.Data)
}
