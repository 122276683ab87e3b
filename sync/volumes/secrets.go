package volumes

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render/configmap"
)

// IsEncrypted reports whether a volume has a file that is encrypted with sops. The plaintext of such a file exists only
// in the volume's directory.
func IsEncrypted(f configmap.Directory) bool { return slices.ContainsFunc(f.Files, isEncrypted) }

func isEncrypted(file configmap.File) bool { return file.Encrypted != nil }

func isSecret(file configmap.File) bool { return file.Secret || isEncrypted(file) }

// CheckDecryptable returns an error if Write would fail to decrypt a volume's files. Files that are intact on disk are
// not decrypted again, so a node that has lost its key can still use them.
func (d *Dir) CheckDecryptable(f configmap.Directory) error {
	if !IsEncrypted(f) {
		return nil
	}
	if !d.Has(f.Digest()) {
		_, err := d.decrypt(f.Files)
		return err
	}
	return d.read(f, func(v *volume) error {
		differences, err := v.compare()
		if err != nil {
			return err
		}
		var drifted []configmap.File
		for _, difference := range differences {
			if difference.file != nil {
				drifted = append(drifted, *difference.file)
			}
		}
		_, err = d.decrypt(drifted)
		return err
	})
}

// decrypt returns files with the encrypted ones decrypted, without modifying its argument. It reads the identity files
// on every call. An unusable identity file is reported only if decryption fails with the remaining ones.
func (d *Dir) decrypt(files []configmap.File) ([]configmap.File, error) {
	if !slices.ContainsFunc(files, isEncrypted) {
		return files, nil
	}
	identities, identityErr := sops.ReadIdentities(d.identityFiles)
	files, err := decryptWith(identities, files)
	if err != nil && identityErr != nil {
		return nil, fmt.Errorf("%w; secrets.identities: %w", err, identityErr)
	}
	return files, err
}

func decryptWith(identities []sops.Identity, files []configmap.File) (_ []configmap.File, err error) {
	files = slices.Clone(files)
	for i, file := range files {
		if file.Encrypted == nil {
			continue
		}
		if files[i].Data, err = file.Encrypted.Decrypt(identities); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// decryptForWriting is like decrypt, but rejects Secrets if the volumes directory is owned by another user.
func (v *volume) decryptForWriting(files []configmap.File) ([]configmap.File, error) {
	if slices.ContainsFunc(files, isSecret) {
		if err := v.dir.checkOwner(); err != nil {
			return nil, err
		}
	}
	return v.dir.decrypt(files)
}

// KeyReport describes whether the node's current identities can decrypt a set of volumes.
type KeyReport struct {
	// IdentityErrors has one error for each identity file that has a problem.
	IdentityErrors []error
	// VolumeErrors maps the digest of each volume that cannot be decrypted to its error.
	VolumeErrors map[string]error
}

// keyChecks caches the results of the last call to CheckKeys, keyed by a hash of the public keys and the encrypted
// files.
type keyChecks map[[sha256.Size]byte]error

// CheckKeys tests the node's identities against encrypted volumes, whether or not their files are on disk. It is cheap
// enough to call on every poll: it always reads the identity files, but decrypts only if they or the encrypted files
// have changed.
func (d *Dir) CheckKeys(volumes []configmap.Directory) KeyReport {
	report := KeyReport{VolumeErrors: map[string]error{}}
	var identities []sops.Identity
	var recipients []byte
	for _, name := range d.identityFiles {
		found, err := sops.ReadIdentities([]string{name})
		if err != nil {
			report.IdentityErrors = append(report.IdentityErrors, err)
		}
		for _, identity := range found {
			identities = append(identities, identity)
			recipients = fmt.Appendln(recipients, identity.Recipient)
		}
	}
	checks := keyChecks{}
	for _, desired := range volumes {
		key := sha256.Sum256(slices.Concat(recipients, desired.Encode()))
		err, isCached := d.keyChecks[key]
		if !isCached {
			_, err = decryptWith(identities, desired.Files)
		}
		checks[key] = err
		if err != nil {
			report.VolumeErrors[desired.Digest()] = err
		}
	}
	d.keyChecks = checks
	return report
}
