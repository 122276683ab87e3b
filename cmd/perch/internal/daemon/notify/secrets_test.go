package notify

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestConfig_ReadsPastedSecrets(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isSigned := r.Header.Get("X-Hub-Signature-256") != ""
		if r.URL.Path != "/hook" || r.Header.Get("Authorization") != "Bearer token" || isSigned {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	c := Config{URLFile: file(t, "url", "\uFEFF"+server.URL+"/hook \n", 0o600), BearerTokenFile: file(t, "token", "\uFEFF token\n", 0o600)}
	t.Run("the URL and the token are trimmed", func(t *testing.T) {
		if got := c.sendEvent(t.Context(), Options{}, event(Degraded, "")); got.err != nil {
			t.Error(got.err)
		}
	})
	t.Run("a rejected signature names a secret file with whitespace", func(t *testing.T) {
		c.SecretFile = file(t, "secret", "s3cret \n", 0o600)
		if got := c.sendEvent(t.Context(), Options{}, event(Degraded, "")); got.err == nil || !strings.Contains(got.err.Error(), c.SecretFile) {
			t.Errorf("got the error %v", got.err)
		}
	})
}

func TestConfig_SignsWithBinarySecret(t *testing.T) {
	const secret = "\xff\xfe\x00\x9c\x01\x02" // It starts like UTF-16.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mac := hmac.New(sha256.New, []byte(secret))
		_, err := io.Copy(mac, r.Body)
		if err != nil || r.Header.Get("X-Hub-Signature-256") != fmt.Sprintf("sha256=%x", mac.Sum(nil)) {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	c := Config{URL: server.URL, SecretFile: file(t, "secret", secret, 0o600)}
	if got := c.sendEvent(t.Context(), Options{}, event(Degraded, "")); got.err != nil {
		t.Error(got.err)
	}
}
