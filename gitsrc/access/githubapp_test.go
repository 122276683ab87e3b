package access_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestAGitHubAppGetsATokenAndKeepsIt(t *testing.T) {
	ca := newAuthority(t)
	for name, key := range map[string]string{"PKCS #1": pkcs1(rsaKey()), "PKCS #8": pkcs8(t, rsaKey())} {
		t.Run(name, func(t *testing.T) {
			h := newHub(t, ca, &rsaKey().PublicKey)
			a := installed(t, ca, h, file(t, key))
			for range 3 {
				answers(t, a, h.repository())
			}
			if n := h.given(); n != 1 {
				t.Errorf("three exchanges took %d tokens", n)
			}
		})
	}
}

func TestATokenIsRenewedFiveMinutesBeforeItEnds(t *testing.T) {
	ca := newAuthority(t)
	for lives, want := range map[time.Duration]int{5*time.Minute + 30*time.Second: 1, 4*time.Minute + 30*time.Second: 2} {
		t.Run("after "+lives.String(), func(t *testing.T) {
			h := newHub(t, ca, &rsaKey().PublicKey)
			h.lives = lives
			a := installed(t, ca, h, file(t, pkcs1(rsaKey())))
			answers(t, a, h.repository())
			answers(t, a, h.repository())
			if n := h.given(); n != want {
				t.Errorf("two exchanges took %d tokens, want %d", n, want)
			}
			// While GitHub gives no other, this one is still good.
			h.change(func() {
				h.answer = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
			})
			answers(t, a, h.repository())
		})
	}
}

func TestATokenThatIsNotTakenIsDropped(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	a := installed(t, ca, h, file(t, pkcs1(rsaKey())))
	answers(t, a, h.repository())
	h.change(func() { h.revoked = true })
	refuses(t, a, h.repository(), http.StatusUnauthorized)
	answers(t, a, h.repository())
	if n := h.given(); n != 2 {
		t.Errorf("it took %d tokens", n)
	}
}

func TestAnotherHostsRefusalDropsNoToken(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	a := installed(t, ca, h, file(t, pkcs1(rsaKey())))
	answers(t, a, h.repository())
	other := ca.serve(t, guarded(func(*http.Request) bool { return false }, nil))
	refuses(t, a, other.repository(), http.StatusUnauthorized)
	answers(t, a, h.repository())
	if n := h.given(); n != 1 {
		t.Errorf("it took %d tokens", n)
	}
}

func TestAKeyThatChangesGetsATokenOfItsOwn(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	keyFile := file(t, pkcs1(rsaKey()))
	a := installed(t, ca, h, keyFile)
	answers(t, a, h.repository())
	next, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	write(t, keyFile, pkcs1(next))
	_, _, err = ask(t, a, h.repository())
	errorSays(t, err, "returned status 401", "this node's clock") // GitHub does not know it yet, and the old token is the old key's
	h.change(func() { h.key = &next.PublicKey })
	answers(t, a, h.repository())
	if n := h.given(); n != 2 {
		t.Errorf("it took %d tokens", n)
	}
}

func TestAnAPIWithoutATokenIsAnError(t *testing.T) {
	ca := newAuthority(t)
	status := func(code int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code); _, _ = io.WriteString(w, body) }
	}
	created := func(token string, lives time.Duration) http.HandlerFunc {
		return status(201, fmt.Sprintf(`{"token": %q, "expires_at": %q}`, token, time.Now().Add(lives).Format(time.RFC3339)))
	}
	for name, tc := range map[string]struct {
		answer http.HandlerFunc
		says   []string
	}{
		"suspended":     {status(403, `{"message": "This installation has been \u001b[31msuspended"}`), []string{"returned status 403", "suspended", "server message: This installation has been [31msuspended"}},
		"not installed": {status(404, `{"message": "Not Found"}`), []string{"returned status 404", "installationID", "server message: Not Found"}},
		"no permission": {status(422, `{"message": "not granted"}`), []string{"returned status 422", "read access"}},
		"an outage":     {status(502, "<html>"), []string{"returned status 502", "next poll"}},
		"another host": {func(w http.ResponseWriter, req *http.Request) {
			http.Redirect(w, req, "https://git.example.com/", http.StatusTemporaryRedirect)
		}, []string{"returned status 307", "apiURL"}},
		"garbage":              {status(201, "<html>"), []string{"without a token", "apiURL"}},
		"no token":             {status(201, "{}"), []string{"without a token"}},
		"an answer too large":  {status(201, `{"token": "ghs_1", "expires_at": "2100-01-01T00:00:00Z", "x": "`+strings.Repeat("x", 256<<10)+`"}`), []string{"without a token"}},
		"a long message":       {status(500, `{"message": "`+strings.Repeat("x", 10000)+`"}`), []string{"returned status 500", strings.Repeat("x", 197) + "…"}},
		"a token of two lines": {created("ghs_\n1", time.Hour), []string{"without a token"}},
		"a token of the past":  {created("ghs_1", -time.Minute), []string{"clock"}},
		"a token without end":  {status(201, `{"token": "ghs_1"}`), []string{"clock"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub(t, ca, &rsaKey().PublicKey)
			h.answer = tc.answer
			_, _, err := ask(t, installed(t, ca, h, file(t, pkcs1(rsaKey()))), h.repository())
			errorSays(t, err, append(tc.says, fmt.Sprintf("GitHub App %d", appID))...)
			shows(t, err.Error(), "ghs_", "\x1b")
			if len(err.Error()) > 500 {
				t.Errorf("the error has %d bytes", len(err.Error()))
			}
		})
	}
}

func TestAnAPIThatSaysNothingEndsWithTheContext(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	a := installed(t, ca, h, file(t, pkcs1(rsaKey())))
	ctx, cancel := context.WithCancel(context.Background())
	asked := make(chan struct{})
	h.answer = func(_ http.ResponseWriter, req *http.Request) { close(asked); <-req.Context().Done() }
	first := make(chan error)
	go func() { _, err := a.HTTPClient(ctx); first <- err }()
	<-asked
	// Another waits for its turn, which does not come, and does not wait longer than it wants.
	brief, stop := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer stop()
	if _, err := a.HTTPClient(brief); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the error of who waits is %v", err)
	}
	cancel()
	if err := <-first; !errors.Is(err, context.Canceled) {
		t.Errorf("the error of who asked is %v", err)
	}
}

func TestAnInvalidKeyIsAnError(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	elliptic, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	for name, text := range map[string]string{"no PEM": "hunter2", "another PEM": ca.pem, "an elliptic key": pkcs8(t, elliptic)} {
		keyFile := file(t, text)
		_, _, err := ask(t, installed(t, ca, h, keyFile), h.repository())
		if err == nil {
			t.Fatalf("%s was taken", name)
		}
		errorSays(t, err, "source.auth.githubApp.privateKeyFile", keyFile, "no PEM-encoded RSA private key")
		shows(t, err.Error(), "hunter2")
	}
}
