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

// checksumsSuffix follows the digest in the name of the file with a volume's checksums.
const checksumsSuffix = ".sums"

// checksums allow checking the decrypted files of a volume without the key. They are salted, so that they do not reveal which nodes
// have the same password.
type checksums struct {
	Salt  []byte            `json:"salt"`
	Files map[string][]byte `json:"files"` // by path
}

// newChecksums takes files that decrypt has returned.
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

// readChecksums reports false if the volume needs checksums, and they are missing or damaged.
func (v *volume) readChecksums() (c checksums, ok bool) {
	if !IsEncrypted(v.folder) {
		return c, true
	}
	data, ok := v.readFile(v.digest + checksumsSuffix)
	return c, ok && json.Unmarshal(data, &c) == nil && len(c.Salt) == sha256.Size
}

// loadChecksums returns the stored checksums, or computes them, which takes the key.
func (v *volume) loadChecksums() (checksums, error) {
	if c, ok := v.readChecksums(); ok {
		return c, nil
	}
	files, err := v.decryptForChecksums()
	return newChecksums(files), err
}

// restoreChecksums writes the checksums again if they are missing or damaged, while the node still has its key.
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
	files, err := v.dir.decrypt(v.folder.Files)
	if err != nil {
		return nil, fmt.Errorf("the files cannot be checked, because %s is missing or damaged: %w", v.dir.Path(v.digest)+checksumsSuffix, err)
	}
	return files, nil
}

func (v *volume) writeChecksums(files []configmap.File) error {
	if !IsEncrypted(v.folder) {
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
