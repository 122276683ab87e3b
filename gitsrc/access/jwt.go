package access

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// signAppJWT returns a JWT (RFC 7519) signed with RS256 that authenticates as the GitHub App. It is backdated by one
// minute to allow for clock skew, and expires within the ten minutes that GitHub allows. See
// https://docs.github.com/en/apps/creating-github-apps/authenticating-with-a-github-app/generating-a-json-web-token-jwt-for-a-github-app
func signAppJWT(keyPEM []byte, appID int64, now time.Time) (string, error) {
	key, err := parseRSAPrivateKey(keyPEM)
	if err != nil {
		return "", err
	}
	issuedAt := now.Add(-time.Minute)
	expiresAt := now.Add(9 * time.Minute)
	claims := fmt.Appendf(nil, `{"exp":%d,"iat":%d,"iss":"%d"}`, expiresAt.Unix(), issuedAt.Unix(), appID)
	encode := base64.RawURLEncoding.EncodeToString
	signingInput := encode([]byte(`{"alg":"RS256","typ":"JWT"}`)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(signingInput))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, digest[:])
	if err != nil {
		return "", errors.New("key cannot be used for signing; generate a new one on the App's settings page")
	}
	return signingInput + "." + encode(signature), nil
}

// parseRSAPrivateKey parses a key in PKCS #1 format, as issued by GitHub, or in PKCS #8 format, to which other tools
// convert it.
func parseRSAPrivateKey(keyPEM []byte) (*rsa.PrivateKey, error) {
	errNoKey := errors.New("no PEM-encoded RSA private key found; generate one on the App's settings page")
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, errNoKey
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	if key, ok := key.(*rsa.PrivateKey); ok {
		return key, nil
	}
	return nil, errNoKey
}
