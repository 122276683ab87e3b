// Package sops decrypts files that sops (https://getsops.io) has encrypted for age recipients. It produces the same
// output as `sops decrypt` and rejects files that were modified after encryption. It needs neither the sops binary nor
// a key service.
//
// Content that sops leaves in plaintext is only as trustworthy as the repository. The MAC covers plaintext values but
// not their keys, and with mac_only_encrypted it covers neither.
package sops

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"
)

// Decrypt returns the same output as `sops decrypt`. As in sops, the extension of name selects the format. Errors
// include the file name but never decrypted content.
func Decrypt(name string, text []byte, identities []Identity) ([]byte, error) {
	f, err := decryptFile(name, text, identities)
	if err != nil {
		return nil, wrapFileError(name, err)
	}
	var out limitedBuffer
	if err := f.format.write(&out, f.documents); out.overflowed {
		return nil, wrapFileError(name, errTooLarge)
	} else if err != nil {
		return nil, wrapFileError(name, err)
	}
	return out.buf.Bytes(), nil
}

// decryptFile reads a file, decrypts its values and verifies its MAC.
func decryptFile(name string, text []byte, identities []Identity) (*file, error) {
	f, err := readFile(name, text)
	if err != nil {
		return nil, err
	}
	key, err := f.decryptDataKey(identities)
	if err != nil {
		return nil, err
	}
	err = f.decrypt(key)
	if err == nil || f.textWithBOM == nil {
		return f, err
	}
	// The byte order mark may have been present when sops encrypted the file. Only authentication can determine that.
	withBOM, parseErr := parse(f.format, f.textWithBOM)
	if parseErr != nil || withBOM.decrypt(key) != nil {
		return nil, err
	}
	return withBOM, nil
}

// Digest returns a digest of the file's content without decrypting it. The digest changes with every edit and with
// `sops rotate`, but not with `sops updatekeys`, which changes only the recipients. Digest rejects the files that
// Decrypt would reject for every identity, except that it cannot detect modified ciphertext. It also rejects duplicate
// keys, which Decrypt tolerates so that a node can restore the revisions that it has already stored.
func Digest(name string, text []byte) (string, error) {
	f, err := readFile(name, text)
	if err != nil {
		return "", wrapFileError(name, err)
	}
	if f.duplicateKeyErr != nil {
		return "", wrapFileError(name, f.duplicateKeyErr)
	}
	if err := f.checkNoPlaintext(); err != nil {
		if f.textWithBOM != nil && errors.Is(err, errPlaintext) {
			err = fmt.Errorf("%w; the file starts with a byte order mark, which prevents the rule from matching the first key: remove the mark before encrypting", err)
		}
		return "", wrapFileError(name, err)
	}
	d := digester{sha256.New()}
	d.add(f.format.name, f.mac)
	for _, document := range f.documents {
		if err := d.addValue(document); err != nil {
			return "", wrapFileError(name, err)
		}
	}
	return hex.EncodeToString(d.hash.Sum(nil)), nil
}

// ListRecipients returns the age recipients of a file.
func ListRecipients(name string, text []byte) (recipients []string, err error) {
	f, err := readFile(name, text)
	if err != nil {
		return nil, wrapFileError(name, err)
	}
	for _, r := range f.recipients {
		recipients = append(recipients, r.name)
	}
	return recipients, nil
}

// ReadModificationTime returns when sops last changed the content of a file. `sops updatekeys` does not count.
func ReadModificationTime(name string, text []byte) (time.Time, error) {
	f, err := readFile(name, text)
	if err != nil {
		return time.Time{}, wrapFileError(name, err)
	}
	modified, err := time.Parse(time.RFC3339, f.lastModified)
	if err != nil {
		return time.Time{}, wrapFileError(name, fmt.Errorf("has an invalid lastmodified: %w", err))
	}
	return modified, nil
}

func wrapFileError(name string, err error) error { return fmt.Errorf("file %q %w", name, err) }

// file is a parsed sops file. Its values are decrypted in place.
type file struct {
	format format
	// documents has exactly one element, except for YAML files.
	documents []*node
	metadata

	// textWithBOM is the other reading of a dotenv file that starts with a byte order mark, and otherwise nil. sops treats
	// the mark as part of the first key (stores/dotenv/store.go), but an editor may also have added it after encryption.
	textWithBOM []byte
	// duplicateKeyErr describes the first duplicate key that the format does not allow, in the values or the metadata.
	duplicateKeyErr error
}
