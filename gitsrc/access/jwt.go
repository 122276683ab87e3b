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

// appJWT proves to GitHub that one has the App's key: RFC 7519, signed with RS256. It begins a minute ago, since clocks differ,
// and ends within the ten minutes that GitHub allows:
// https://docs.github.com/en/apps/creating-github-apps/authenticating-with-a-github-app/generating-a-json-web-token-jwt-for-a-github-app
func appJWT(keyPEM []byte, appID int64, now time.Time) (string, error) {
	key, err := parseRSA(keyPEM)
	if err != nil {
		return "", err
	}
	begins, ends := now.Add(-time.Minute), now.Add(9*time.Minute)
	claims := fmt.Appendf(nil, `{"exp":%d,"iat":%d,"iss":"%d"}`, ends.Unix(), begins.Unix(), appID)
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"RS256","typ":"JWT"}`)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, digest[:])
	if err != nil {
		return "", errors.New("holds a key that cannot sign; get a new one from the App's settings page")
	}
	return text + "." + encode(signature), nil
}

// parseRSA reads PKCS #1, in which GitHub hands keys out, and PKCS #8, into which others convert them.
func parseRSA(keyPEM []byte) (*rsa.PrivateKey, error) {
	refused := errors.New("holds no RSA private key in PEM; get one from the App's settings page")
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, refused
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	if key, ok := key.(*rsa.PrivateKey); ok {
		return key, nil
	}
	return nil, refused
}
