package sops

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
)

// SecretKey identifies one value in a file of Kubernetes Secret manifests. It is stored on nodes.
type SecretKey struct {
	// Index is the 0-based position among the file's documents of kind Secret.
	Index int `json:"index"`
	// Field is "data" or "stringData".
	Field string `json:"field"`
	Key   string `json:"key"`
}

// Digest derives the value's digest from the digest of its file. It changes whenever the file's digest does, because
// the MAC that authenticates the value covers the whole file.
func (k SecretKey) Digest(fileDigest string) string {
	d := digester{sha256.New()}
	d.add(fileDigest, strconv.Itoa(k.Index), k.Field, k.Key)
	return hex.EncodeToString(d.hash.Sum(nil))
}

// DecryptSecretKey verifies the MAC of a file of Secret manifests and returns one value as a Pod would read it. Errors
// include the file name but never decrypted content.
func DecryptSecretKey(name string, text []byte, key SecretKey, identities []Identity) ([]byte, error) {
	f, err := decryptFile(name, text, identities)
	if err != nil {
		return nil, wrapFileError(name, err)
	}
	value, found := f.secretValue(key)
	if !found {
		return nil, wrapFileError(name, fmt.Errorf("has no string at %s[%s]: quote the value with `sops edit`", key.Field, key.Key))
	}
	if key.Field != "data" {
		return []byte(value), nil
	}
	// The API server uses the same decoder, which skips line breaks (encoding/json, for a []byte).
	decoded, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return nil, wrapFileError(name, fmt.Errorf("has a value at data[%s] that is not base64: encode it, or move it to stringData, with `sops edit`", key.Key))
	}
	return decoded, nil
}

func (f *file) secretValue(key SecretKey) (value string, found bool) {
	var secrets []*node
	for _, document := range f.documents {
		if document.stringValue("kind") == "Secret" {
			secrets = append(secrets, document)
		}
	}
	if key.Index < 0 || key.Index >= len(secrets) {
		return "", false
	}
	values, isNode := secrets[key.Index].lookup(key.Field).(*node)
	if !isNode {
		return "", false
	}
	value, found = values.lookup(key.Key).(string)
	return value, found
}

// lookup returns the value of key in a mapping, or nil if the key does not exist.
func (n *node) lookup(key string) any {
	for _, e := range n.entries {
		if _, isComment := e.value.(comment); !isComment && e.key == key {
			return e.value
		}
	}
	return nil
}
