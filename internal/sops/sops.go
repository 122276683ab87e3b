// Package sops decrypts files that sops (https://getsops.io) has encrypted for age recipients, as `sops decrypt` would print them, and
// refuses what was changed since. It needs no sops on the node, and asks no key service.
//
// What sops leaves in plain text is as trustworthy as the repository that it comes from: sops's MAC covers such values, but not their
// keys, and with mac_only_encrypted not even them.
package sops

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

// Decrypt returns what `sops decrypt` prints of a file. The ending of its name says how it is written, as for sops. An error names the
// file, and shows nothing of what is encrypted in it.
func Decrypt(name string, text []byte, identities []Identity) ([]byte, error) {
	f, err := decryptFile(name, text, identities)
	if err != nil {
		return nil, wrap(name, err)
	}
	var out output
	if err := f.format.write(&out, f.documents); out.full {
		return nil, wrap(name, errTooLarge)
	} else if err != nil {
		return nil, wrap(name, err)
	}
	return out.text.Bytes(), nil
}

// decryptFile reads a file, decrypts its values and verifies its MAC.
func decryptFile(name string, text []byte, identities []Identity) (*file, error) {
	f, err := read(name, text)
	if err != nil {
		return nil, err
	}
	key, err := f.dataKey(identities)
	if err != nil {
		return nil, err
	}
	err = f.decrypt(key)
	if err == nil || !f.hasAmbiguousBOM {
		return f, err
	}
	// The mark may have been there when sops encrypted the file. Only authentication can tell.
	withBOM, parseErr := parse(f.format, append([]byte(byteOrderMark), asWritten(text)...))
	if parseErr != nil || withBOM.decrypt(key) != nil {
		return nil, err
	}
	return withBOM, nil
}

// Digest says without a key whether a file holds something else than before: it changes with each edit and with `sops rotate`, and not
// with `sops updatekeys`, which changes only who can open the file. It refuses what Decrypt refuses whatever the identity, but for texts
// that were altered.
func Digest(name string, text []byte) (string, error) {
	f, err := read(name, text)
	if err != nil {
		return "", wrap(name, err)
	}
	if err := f.findPlain(); err != nil {
		if f.hasAmbiguousBOM && errors.Is(err, errPlain) {
			err = fmt.Errorf("%w; the file starts with a byte order mark, which keeps the rule from matching the first key: remove the mark before you encrypt", err)
		}
		return "", wrap(name, err)
	}
	d := digest{sha256.New()}
	d.add(f.format.name, f.mac)
	for _, document := range f.documents {
		if err := d.value(document); err != nil {
			return "", wrap(name, err)
		}
	}
	return hex.EncodeToString(d.hash.Sum(nil)), nil
}

func wrap(name string, err error) error { return fmt.Errorf("file %q %w", name, err) }

// file is an encrypted file: its values are decrypted in their places.
type file struct {
	format    format
	documents []*node // one, but for YAML
	metadata

	// hasAmbiguousBOM is set for a dotenv file that was read without its byte order mark. sops takes the mark for a part of the first key
	// (stores/dotenv/store.go), but an editor may also have added it after encryption.
	hasAmbiguousBOM bool
}
