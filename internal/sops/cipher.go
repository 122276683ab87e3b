package sops

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// encryptedValuePattern matches a value that sops has encrypted. Only the data part can be long.
var encryptedValuePattern = regexp.MustCompile(`^ENC\[AES256_GCM,data:([^,]+),iv:([^,]+),tag:([^,]+),type:([a-z0-9_]+)\]$`)

const (
	nonceSize = 32
	tagSize   = 16
)

var (
	errModified  = errors.New("was modified after encryption: restore the encrypted file and edit it with `sops edit`")
	errPlaintext = errors.New("is not encrypted although the file's encryption rule requires it: restore the encrypted file, edit it with `sops edit`, and rotate the secret if it was pushed")
)

// decrypter decrypts the values of a file and accumulates its MAC.
type decrypter struct {
	cipher cipher.AEAD
	mac    hash.Hash
}

// macOnlyEncryptedPrefix is the first input to a MAC that covers only encrypted values. It is the SHA-256 of "sops".
const macOnlyEncryptedPrefix = "\x8a\x3f\xd2\xad\x54\xce\x66\x52\x7b\x10\x34\xf3\xd1\x47\xbe\x0b\x0b\x97\x5b\x3b\xf4\x4f\x72\xc6\xfd\xad\xec\x81\x76\xf2\x7d\x69"

// decrypt decrypts the file's values in place. It returns an error if the MAC does not match.
func (f *file) decrypt(key []byte) error {
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	d := decrypter{mac: sha512.New()}
	if d.cipher, err = cipher.NewGCMWithNonceSize(block, nonceSize); err != nil {
		return err
	}
	if f.macOnlyEncrypted {
		d.mac.Write([]byte(macOnlyEncryptedPrefix))
	}
	for _, document := range f.documents {
		err := f.rule.walk(document, nil, false, func(e *entry, path []byte, encrypted bool) error {
			if encrypted {
				if err := d.decryptEntry(e, path); err != nil {
					return fmt.Errorf("has %s that %w", describePath(path), err)
				}
			}
			_, isComment := e.value.(comment)
			isExcludedFromMAC := f.macOnlyEncrypted && !encrypted
			if isComment || isExcludedFromMAC {
				return nil
			}
			text, _, err := marshalScalar(e.value)
			d.mac.Write(text)
			return err
		})
		if err != nil {
			return err
		}
	}
	want, kind, err := d.decryptValue(f.mac, []byte(f.lastModified))
	if err != nil || kind != "str" || string(want) != fmt.Sprintf("%X", d.mac.Sum(nil)) {
		return errModified
	}
	return nil
}

// describePath identifies a value by its keys, which sops does not encrypt.
func describePath(path []byte) string {
	if len(path) == 0 {
		return "a comment"
	}
	keys := strings.ReplaceAll(strings.TrimSuffix(string(path), ":"), ":", ".")
	return fmt.Sprintf("a value at %q", sanitize.Message(keys, maxDisplayedPathBytes))
}

// decryptEntry decrypts a scalar or a comment in place.
func (d decrypter) decryptEntry(e *entry, path []byte) error {
	if len(path) == 0 {
		// This is the path of a top-level comment.
		path = []byte(":")
	}
	if c, ok := e.value.(comment); ok {
		if !strings.HasPrefix(c.text, "ENC[") {
			return nil // Old versions of sops did not encrypt comments.
		}
		text, kind, err := d.decryptValue(c.text, path)
		if err == nil && kind != "comment" && kind != "comment_inline" {
			err = errModified
		}
		e.value = comment{string(text), kind == "comment_inline"}
		return err
	}
	text, ok := e.value.(string)
	if !ok {
		return errPlaintext
	}
	if text == "" {
		return nil // sops does not encrypt empty strings.
	}
	data, kind, err := d.decryptValue(text, path)
	if err != nil {
		return err
	}
	e.value, err = parseScalar(string(data), kind)
	return err
}

// decryptValue decrypts the value at path. Errors never include the value.
func (d decrypter) decryptValue(text string, path []byte) (data []byte, kind string, err error) {
	data, nonce, kind, err := parseEncryptedValue(text)
	if err != nil {
		return nil, "", err
	}
	data, err = d.cipher.Open(nil, nonce, data, path)
	if err != nil {
		return nil, "", errModified
	}
	return data, kind, nil
}

// parseEncryptedValue splits an encrypted value into its parts. The returned data ends with the authentication tag.
func parseEncryptedValue(text string) (data, nonce []byte, kind string, err error) {
	m := encryptedValuePattern.FindStringSubmatch(text)
	if m == nil {
		if strings.HasPrefix(text, "ENC[") {
			return nil, nil, "", errModified
		}
		return nil, nil, "", errPlaintext
	}
	var parts [3][]byte
	for i := range parts {
		// Decode strictly, because different strings could otherwise decode to the same bytes.
		if parts[i], err = base64.StdEncoding.Strict().DecodeString(m[i+1]); err != nil {
			return nil, nil, "", errModified
		}
	}
	if len(parts[1]) != nonceSize || len(parts[2]) != tagSize {
		return nil, nil, "", errModified
	}
	return append(parts[0], parts[2]...), parts[1], m[4], nil
}

// checkNoPlaintext returns an error if a value that the file's rule requires to be encrypted is in plaintext. It does
// not need a key.
func (f *file) checkNoPlaintext() error {
	for _, document := range f.documents {
		err := f.rule.walk(document, nil, false, func(e *entry, path []byte, encrypted bool) error {
			// sops does not encrypt empty strings.
			if _, isComment := e.value.(comment); isComment || !encrypted || e.value == "" {
				return nil
			}
			// A value of any other type is not encrypted.
			text, _ := e.value.(string)
			if _, _, _, err := parseEncryptedValue(text); err != nil {
				return fmt.Errorf("has %s that %w", describePath(path), err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// parseScalar converts decrypted text to a value of the given type. The type is not authenticated: changing it does not
// change the MAC.
func parseScalar(text, kind string) (value any, err error) {
	switch kind {
	case "str":
		return text, nil
	// sops writes a comment inside a list as a value.
	case "comment":
		return comment{text: text}, nil
	case "int":
		value, err = strconv.Atoi(text)
	case "float":
		value, err = strconv.ParseFloat(text, 64)
	case "bool":
		value, err = strconv.ParseBool(text)
	case "time":
		var t time.Time
		err = t.UnmarshalText([]byte(text))
		value = t
	default:
		return nil, fmt.Errorf("has unknown type %q", kind)
	}
	if err != nil {
		// Do not return err, because it contains the plaintext.
		return nil, errModified
	}
	return value, nil
}
