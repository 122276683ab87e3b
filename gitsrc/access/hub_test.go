package access_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/access"
)

// hub is a Git host with an API that hands out tokens for it.
type hub struct {
	*server
	mu      sync.Mutex
	key     *rsa.PublicKey
	lives   time.Duration // how long a token is good
	answer  http.HandlerFunc
	tokens  []string // what was handed out
	revoked bool     // no token is taken
}

const appID, installationID = 4711, 815

func newHub(t *testing.T, ca *authority, key *rsa.PublicKey) *hub {
	t.Helper()
	h := &hub{key: key, lives: time.Hour}
	repository := guarded(func(req *http.Request) bool {
		user, token, _ := req.BasicAuth()
		h.mu.Lock()
		defer h.mu.Unlock()
		return user == "x-access-token" && len(h.tokens) > 0 && token == h.tokens[len(h.tokens)-1] && !h.revoked
	}, git(t))
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v3/app/installations/{id}/access_tokens", h.handOut)
	mux.Handle("/", repository)
	h.server = ca.serve(t, mux)
	return h
}

func (h *hub) handOut(w http.ResponseWriter, req *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.answer != nil {
		h.answer(w, req)
		return
	}
	body, _ := io.ReadAll(req.Body)
	switch err := verify(h.key, req.Header.Get("Authorization")); {
	case err != nil:
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"message": "A JSON web token could not be decoded: %v, it was %s"}`, err, req.Header.Get("Authorization"))
		return
	case req.Header.Get("X-GitHub-Api-Version") != "": // Every version ends, and a node may run for years.
		http.Error(w, `{"message": "Gone"}`, http.StatusGone)
		return
	case req.PathValue("id") != fmt.Sprint(installationID):
		http.Error(w, `{"message": "Not Found"}`, http.StatusNotFound)
		return
	case string(body) != `{"permissions":{"contents":"read"}}`:
		http.Error(w, `{"message": "too much is asked for"}`, http.StatusUnprocessableEntity)
		return
	}
	h.tokens = append(h.tokens, fmt.Sprintf("ghs_%032d", len(h.tokens)+1))
	h.revoked = false
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(map[string]any{"token": h.tokens[len(h.tokens)-1], "expires_at": time.Now().Add(h.lives).UTC().Format(time.RFC3339),
		"permissions": map[string]string{"contents": "read"}})
}

// verify is what GitHub does with a JSON web token, with the limits it documents.
func verify(key *rsa.PublicKey, header string) error {
	token, found := strings.CutPrefix(header, "Bearer ")
	parts := strings.Split(token, ".")
	if !found || len(parts) != 3 {
		return errors.New("is none")
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[2])
	if err != nil {
		return err
	}
	digest := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	if err := rsa.VerifyPKCS1v15(key, crypto.SHA256, digest[:], signature); err != nil {
		return err
	}
	var head struct{ Alg, Typ string }
	var claims struct {
		Iat, Exp int64
		Iss      string
	}
	for i, into := range []any{&head, &claims} {
		text, err := base64.RawURLEncoding.DecodeString(parts[i])
		if err != nil {
			return err
		}
		if err := json.Unmarshal(text, into); err != nil {
			return err
		}
	}
	now := time.Now().Unix()
	if head.Alg != "RS256" || claims.Iss != fmt.Sprint(appID) || claims.Iat > now-30 || claims.Exp <= now || claims.Exp > now+600 {
		return fmt.Errorf("it claims %+v %+v", head, claims)
	}
	return nil
}

func (h *hub) given() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.tokens)
}

// change changes the hub while nobody asks it.
func (h *hub) change(c func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c()
}

var rsaKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

func pkcs1(key *rsa.PrivateKey) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

func pkcs8(t *testing.T, key any) string {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// installed is the access of an App that is installed on the hub.
func installed(t *testing.T, ca *authority, h *hub, keyFile string) *access.Access {
	t.Helper()
	return reach(t, access.Config{CAFile: file(t, ca.pem), GitHubApp: &access.GitHubApp{AppID: appID, InstallationID: installationID,
		PrivateKeyFile: keyFile, APIURL: h.URL + "/api/v3/"}}, h.URL)
}
