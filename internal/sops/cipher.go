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

// sealed is how sops writes an encrypted value. Only data may be long.
var sealed = regexp.MustCompile(`^ENC\[AES256_GCM,data:([^,]+),iv:([^,]+),tag:([^,]+),type:([a-z0-9_]+)\]$`)

const (
	nonceSize = 32
	tagSize   = 16
)

var (
	errAltered = errors.New("was changed after sops had encrypted it: restore what sops wrote, and edit it with `sops edit`")
	errPlain   = errors.New("is not encrypted, and has to be by the file's own rule: restore what sops wrote, edit it with `sops edit`, and change the secret if it was pushed")
)

// opener decrypts the values of a file, and computes its MAC meanwhile.
type opener struct {
	cipher cipher.AEAD
	mac    hash.Hash
}

// onlyEncrypted is what a MAC begins with that covers no other values: SHA-256 of "sops".
const onlyEncrypted = "\x8a\x3f\xd2\xad\x54\xce\x66\x52\x7b\x10\x34\xf3\xd1\x47\xbe\x0b\x0b\x97\x5b\x3b\xf4\x4f\x72\xc6\xfd\xad\xec\x81\x76\xf2\x7d\x69"

// decrypt puts the plain values into the place of the encrypted ones. If the MAC is wrong, it returns an error.
func (f *file) decrypt(key []byte) error {
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	o := opener{mac: sha512.New()}
	if o.cipher, err = cipher.NewGCMWithNonceSize(block, nonceSize); err != nil {
		return err
	}
	if f.macOnlyEncrypted {
		o.mac.Write([]byte(onlyEncrypted))
	}
	for _, document := range f.documents {
		err := f.rule.walk(document, nil, false, func(e *entry, path []byte, encrypted bool) error {
			if encrypted {
				if err := o.open(e, path); err != nil {
					return fmt.Errorf("has %s that %w", place(path), err)
				}
			}
			if _, is := e.value.(comment); is || f.macOnlyEncrypted && !encrypted {
				return nil
			}
			text, _, err := asText(e.value)
			o.mac.Write(text)
			return err
		})
		if err != nil {
			return err
		}
	}
	want, kind, err := o.text(f.mac, []byte(f.lastModified))
	if err != nil || kind != "str" || string(want) != fmt.Sprintf("%X", o.mac.Sum(nil)) {
		return errAltered
	}
	return nil
}

// place names a value by its keys, which sops leaves in plain text.
func place(path []byte) string {
	if len(path) == 0 {
		return "a comment"
	}
	keys := strings.ReplaceAll(strings.TrimSuffix(string(path), ":"), ":", ".")
	return fmt.Sprintf("a value at %q", sanitize.Message(keys, 100))
}

// open decrypts a scalar or a comment.
func (o opener) open(e *entry, path []byte) error {
	if len(path) == 0 {
		path = []byte(":") // a comment outside of all keys
	}
	if c, is := e.value.(comment); is {
		if !strings.HasPrefix(c.text, "ENC[") {
			return nil // an old sops did not encrypt comments
		}
		text, kind, err := o.text(c.text, path)
		if err == nil && kind != "comment" && kind != "comment_inline" {
			err = errAltered
		}
		e.value = comment{string(text), kind == "comment_inline"}
		return err
	}
	text, is := e.value.(string)
	if !is {
		return errPlain
	}
	if text == "" {
		return nil // sops does not encrypt what is empty
	}
	data, kind, err := o.text(text, path)
	if err != nil {
		return err
	}
	e.value, err = scalar(string(data), kind)
	return err
}

// text decrypts what belongs to a path. No error shows any of it.
func (o opener) text(text string, path []byte) (data []byte, kind string, err error) {
	data, nonce, kind, err := split(text)
	if err != nil {
		return nil, "", err
	}
	data, err = o.cipher.Open(nil, nonce, data, path)
	if err != nil {
		return nil, "", errAltered
	}
	return data, kind, nil
}

// split returns the parts of an encrypted text, of which data ends with the tag.
func split(text string) (data, nonce []byte, kind string, err error) {
	m := sealed.FindStringSubmatch(text)
	if m == nil {
		if strings.HasPrefix(text, "ENC[") {
			return nil, nil, "", errAltered
		}
		return nil, nil, "", errPlain
	}
	var parts [3][]byte
	for i := range parts {
		// Strict, since other texts would have the same bytes.
		if parts[i], err = base64.StdEncoding.Strict().DecodeString(m[i+1]); err != nil {
			return nil, nil, "", errAltered
		}
	}
	if len(parts[1]) != nonceSize || len(parts[2]) != tagSize {
		return nil, nil, "", errAltered
	}
	return append(parts[0], parts[2]...), parts[1], m[4], nil
}

// findPlain returns an error if somebody has written a value in plain text where the file's rule has it encrypted. That takes no key.
func (f *file) findPlain() error {
	for _, document := range f.documents {
		err := f.rule.walk(document, nil, false, func(e *entry, path []byte, encrypted bool) error {
			if _, is := e.value.(comment); is || !encrypted || e.value == "" { // sops does not encrypt what is empty
				return nil
			}
			text, _ := e.value.(string) // whatever else it is, it is not encrypted
			if _, _, _, err := split(text); err != nil {
				return fmt.Errorf("has %s that %w", place(path), err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scalar is the value of an encrypted text. Its kind is not authenticated, and another one would have the same MAC.
func scalar(text, kind string) (value any, err error) {
	switch kind {
	case "str":
		return text, nil
	case "comment": // in a list, sops writes one as a value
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
		return nil, fmt.Errorf("has the unknown type %q", kind)
	}
	if err != nil {
		return nil, errAltered // err shows the text
	}
	return value, nil
}
