package explain

import (
	"crypto/sha256"
	"fmt"

	"github.com/perch-gitops/perch/render/configmap"
)

// redactFile returns the content of a file for use in a diff. The content of a Secret is replaced with its digest, so
// that the diff reveals only whether it changed.
func redactFile(file configmap.File) string {
	if file.Encrypted != nil {
		return fmt.Sprintf("encrypted file with digest %.12s\n", file.Encrypted.Digest)
	}
	if file.Secret {
		sum := sha256.Sum256(file.Data)
		return fmt.Sprintf("Secret file with digest %x\n", sum[:6])
	}
	return escapeContent(file.Data)
}
