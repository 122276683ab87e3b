package keyring

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"maps"
	"path"
	"slices"
)

// tokenKey signs or verifies service account tokens.
type tokenKey struct {
	// id is the "kid" in the header of a token (k8s.io/kubernetes/pkg/serviceaccount, keyIDFromPublicKey).
	id string
	// private is the private key in PKCS #8 form, or nil.
	private []byte
}

// FindLostTokenKey returns a --service-account-key-file that next still lists, but that has lost a key which no other
// file has gained. It returns "" if there is none. A guard objects to a file that is no longer listed.
func (k Keyring) FindLostTokenKey(next Keyring) string {
	remaining := next.listVerifyingKeys()
	for _, file := range slices.Sorted(maps.Keys(k.verifyingKeys)) {
		_, isListed := next.verifyingKeys[file]
		if isListed && slices.ContainsFunc(k.verifyingKeys[file], func(id string) bool { return !slices.Contains(remaining, id) }) {
			return file
		}
	}
	return ""
}

// HasTokenKeys reports whether the keys that verify tokens are known.
func (k Keyring) HasTokenKeys() bool { return len(k.verifyingKeys) > 0 }

// VerifiesTokensOf reports whether the API server accepts the tokens that the key in a file signs. The second result is false
// if that key or the API server's keys cannot be read.
func (k Keyring) VerifiesTokensOf(file string, readFile func(string) ([]byte, error)) (verifies, isKnown bool) {
	keys := readTokenKeys(file, readFile)
	i := slices.IndexFunc(keys, func(key tokenKey) bool { return key.private != nil })
	if i < 0 || !k.HasTokenKeys() {
		return false, false
	}
	return slices.Contains(k.listVerifyingKeys(), keys[i].id), true
}

func (k Keyring) listVerifyingKeys() []string {
	ids := slices.Concat(slices.Collect(maps.Values(k.verifyingKeys))...)
	slices.Sort(ids)
	return slices.Compact(ids)
}

func readVerifyingKeys(files []string, readFile func(string) ([]byte, error)) map[string][]string {
	ids := map[string][]string{}
	for _, file := range files {
		keys := readTokenKeys(file, readFile)
		if len(keys) == 0 {
			return nil
		}
		for _, key := range keys {
			ids[path.Clean(file)] = append(ids[path.Clean(file)], key.id)
		}
	}
	return ids
}

// readTokenKeys returns the keys in a PEM file. Like the API server, it accepts public keys, private keys and certificates,
// and ignores other blocks (k8s.io/client-go/util/keyutil, ParsePublicKeysPEM).
func readTokenKeys(file string, readFile func(string) ([]byte, error)) (keys []tokenKey) {
	data, err := readFile(file)
	if err != nil {
		return nil
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		var key tokenKey
		public := parseKey(block.Bytes)
		if signer, isPrivate := public.(crypto.Signer); isPrivate {
			public = signer.Public()
			key.private, _ = x509.MarshalPKCS8PrivateKey(signer) // The package has just parsed this type.
		}
		if encoded, err := x509.MarshalPKIXPublicKey(public); err == nil {
			sum := sha256.Sum256(encoded)
			key.id = base64.RawURLEncoding.EncodeToString(sum[:])
			keys = append(keys, key)
		}
	}
	return keys
}

// parseKey returns a public or private key, or nil.
func parseKey(der []byte) any {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKIXPublicKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKCS1PublicKey(der); err == nil {
		return key
	}
	if certificate, err := x509.ParseCertificate(der); err == nil {
		return certificate.PublicKey
	}
	return nil
}
