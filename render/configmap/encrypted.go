package configmap

import "github.com/perch-gitops/perch/internal/sops"

// Decrypt returns the content of the file that a Pod mounts.
func (e EncryptedFile) Decrypt(identities []sops.Identity) ([]byte, error) {
	if e.SecretKey != nil {
		return sops.DecryptSecretKey(e.Name, e.Text, *e.SecretKey, identities)
	}
	return sops.Decrypt(e.Name, e.Text, identities)
}
