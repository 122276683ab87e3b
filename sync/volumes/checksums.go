package volumes

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
)

// checksumsSuffix is appended to a volume's digest to form the name of its checksum file.
const checksumsSuffix = ".sums"

// checksums holds the hashes that are used to verify a volume's decrypted files without the key. They are salted, so
// that they do not reveal which nodes have the same password.
type checksums struct {
	Salt []byte `json:"salt"`
	// Files maps file paths to their checksums.
	Files map[string][]byte `json:"files"`
}

// newChecksums computes the checksums of the encrypted files, which must already have been decrypted.
func newChecksums(files []configmap.File) checksums {
	c := checksums{Salt: make([]byte, sha256.Size), Files: map[string][]byte{}}
	rand.Read(c.Salt) //nolint:errcheck,gosec // It never fails.
	for _, file := range files {
		if file.Encrypted != nil {
			c.Files[file.Path], _ = c.sum(bytes.NewReader(file.Data)) // Reading from memory never fails.
		}
	}
	return c
}

func (c checksums) sum(content io.Reader) ([]byte, error) {
	h := hmac.New(sha256.New, c.Salt)
	_, err := io.Copy(h, content)
	return h.Sum(nil), err
}

func (c checksums) matches(path string, content io.Reader) bool {
	sum, err := c.sum(content)
	return err == nil && hmac.Equal(c.Files[path], sum)
}

// readChecksums reads the stored checksums. It returns false if the volume needs them and they are missing or corrupt.
func (v *volume) readChecksums() (c checksums, ok bool) {
	if !IsEncrypted(v.desired) {
		return c, true
	}
	data, ok := v.readFile(v.digest + checksumsSuffix)
	return c, ok && json.Unmarshal(data, &c) == nil && len(c.Salt) == sha256.Size
}

// loadChecksums returns the stored checksums, or recomputes them, which requires the decryption key.
func (v *volume) loadChecksums() (checksums, error) {
	if c, ok := v.readChecksums(); ok {
		return c, nil
	}
	files, err := v.decryptForChecksums()
	return newChecksums(files), err
}

// restoreChecksums rewrites missing or corrupt checksums. This requires the decryption key.
func (v *volume) restoreChecksums() error {
	if _, ok := v.readChecksums(); ok {
		return nil
	}
	files, err := v.decryptForChecksums()
	if err != nil {
		return err
	}
	return v.writeChecksums(files)
}

func (v *volume) decryptForChecksums() ([]configmap.File, error) {
	files, err := v.dir.decrypt(v.desired.Files)
	if err != nil {
		return nil, fmt.Errorf("cannot verify the files because %s is missing or corrupt: %w", v.dir.Path(v.digest)+checksumsSuffix, err)
	}
	return files, nil
}

func (v *volume) writeChecksums(files []configmap.File) error {
	if !IsEncrypted(v.desired) {
		return nil
	}
	data, err := json.Marshal(newChecksums(files))
	if err != nil {
		return err
	}
	err = v.replace(v.digest+checksumsSuffix, func(staging string) error { return durable.CreateIn(v.root, staging, data, nil) })
	if err != nil {
		return err
	}
	return durable.SyncDirIn(v.root, ".")
}
