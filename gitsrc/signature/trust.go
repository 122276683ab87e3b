package signature

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// maxTrustFileBytes limits the size of a trust file. For comparison, the keyring of Debian's thousand developers is 27
// MB with all certifications and 3 MB without.
const maxTrustFileBytes = 32 << 20

// trustFile is the cached content of a trust file and the result of parsing it.
type trustFile struct {
	content []byte
	// keys is set for an OpenPGP keyring.
	keys []pgpKey
	// signers is set for an allowed signers file.
	signers []allowedSigner
}

// trustStore is the combined content of all trust files.
type trustStore struct {
	keys    []pgpKey
	signers []allowedSigner
	// fileNames lists the files for use in messages.
	fileNames string
}

// loadTrustStore reads all trust files. It fails if any of them is unreadable, because that file might contain a
// revocation.
func (v *Verifier) loadTrustStore() (trustStore, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var t trustStore
	var names []string
	for _, f := range v.config.trustFileFields() {
		file, err := v.loadTrustFile(f)
		if err != nil {
			return trustStore{}, newVerificationError(ReasonTrustUnavailable,
				"%s: %v; all signatures are rejected until the file can be read", f.field, err)
		}
		t.keys = append(t.keys, file.keys...)
		t.signers = append(t.signers, file.signers...)
		names = append(names, f.path)
	}
	t.fileNames = strings.Join(names, ", ")
	if len(t.keys)+len(t.signers) == 0 {
		return trustStore{}, newVerificationError(ReasonTrustUnavailable,
			"no keys found in %q; add the public keys of the signers", t.fileNames)
	}
	return t, nil
}

func (v *Verifier) loadTrustFile(f fileField) (*trustFile, error) {
	content, err := secretfile.ReadTrusted(f.path, maxTrustFileBytes)
	if err != nil {
		return nil, err
	}
	if cached := v.files[f.path]; cached != nil && bytes.Equal(cached.content, content) {
		return cached, nil
	}
	file := &trustFile{content: content}
	if f.field == "allowedSigners" {
		file.signers, err = parseAllowedSigners(string(content))
	} else {
		file.keys, err = parseKeyring(content)
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %w", f.path, err)
	}
	v.files[f.path] = file
	return file, nil
}
