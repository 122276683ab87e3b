package gitsrc

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// DigestWithout returns a SHA-256 digest of all files of the commit except one entry of its root directory. Commits that differ only in that entry
// have the same digest. It reads the root directory and no file.
func (c *Commit) DigestWithout(name string) (string, error) {
	return found(c.files, "readdir", ".", func(root entry) (string, error) {
		entries, err := c.files.folder(".", root.hash)
		if err != nil {
			return "", err
		}
		var listing []byte
		for _, e := range entries {
			if e.name != name {
				listing = fmt.Appendf(listing, "%o %s %s\x00", e.mode, e.hash, e.name)
			}
		}
		sum := sha256.Sum256(listing)
		return hex.EncodeToString(sum[:]), nil
	})
}
