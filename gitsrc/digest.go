package gitsrc

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// DigestWithout returns a SHA-256 digest of all files in the commit, excluding the named entry of the root directory.
// Commits that differ only in that entry have the same digest. Only the root directory is read.
func (c *Commit) DigestWithout(name string) (string, error) {
	return readEntry(c.files, "readdir", ".", func(root treeEntry) (string, error) {
		entries, err := c.files.readTree(".", root.hash)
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
