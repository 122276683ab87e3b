//go:build e2e

package singlenode

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestEverydayChanges_LoginCheckFailsAWrongClientID commits the manual's check of a login, against a real OIDC issuer. The
// machine's own shell and curl take the place of the image. The soak is far shorter than the time that the probe takes to fail.
func TestEverydayChanges_LoginCheckFailsAWrongClientID(t *testing.T) {
	r, clone := startEverydayNode(t)
	issuer := startIssuer(t)
	authority := filepath.Join(r.n.PKI, "issuer.crt")
	request := filepath.Join(t.TempDir(), "login-request")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw})
	config, err := os.ReadFile(r.config)
	if err := errors.Join(err,
		os.WriteFile(r.config, []byte(strings.Replace(string(config), "deadline: 3m", "deadline: 90s", 1)), 0o600),
		os.WriteFile(authority, certificate, 0o600),
		os.WriteFile(request, []byte("grant_type=password&password=correct"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	var mounts, volumes string
	for i, path := range []string{"/usr", "/lib", "/lib64", authority} {
		if _, err := os.Stat(path); err == nil {
			mounts += fmt.Sprintf("{name: host-%d, mountPath: %s, readOnly: true}, ", i, path)
			volumes += fmt.Sprintf("{name: host-%d, hostPath: {path: %s}}, ", i, path)
		}
	}
	local := strings.NewReplacer(
		"https://login.example.com", issuer.URL,
		"https://127.0.0.1:6443", r.n.APIServerURL,
		"+    - --oidc-groups-claim", "+    - --oidc-ca-file="+authority+"\n+    - --oidc-groups-claim",
		"+    audiences:", fmt.Sprintf("+    certificateAuthority: %q\n+    audiences:", certificate),
		"image: curlimages/curl:8.11.1", "image: "+node.App1+"\n+    env: [{name: PATH, value: /usr/bin}, {name: CURL_CA_BUNDLE, value: "+authority+"}]",
		"volumeMounts: [", "volumeMounts: ["+mounts,
		"volumes: [", "volumes: ["+volumes,
		"/etc/kubernetes/login-request", request,
	)
	push := "export KUBECONFIG=" + r.n.Kubeconfig + "\n" + strings.Join(manual.Blocks(t, everydayPage, "Push a change", "sh"), "")
	r.start()
	recipes := manual.Blocks(t, everydayPage, "Log in with OIDC", "diff")
	withFile := local.Replace(recipes[0])
	withFlags := local.Replace(recipes[1])
	clone.ApplyDiff(withFlags)
	clone.ApplyDiff(local.Replace(manual.Blocks(t, everydayPage, "Add your own check", "diff")[0]))
	r.runInClone(clone, push)

	clone.ApplyDiff(strings.ReplaceAll(withFlags, "\n+", "\n-"))
	clone.ApplyDiff(withFile)
	r.runInClone(clone, push)
	good := clone.Head()

	clone.Edit("base/authentication.yaml", "audiences: [kubernetes]", "audiences: [kubernets]")
	r.runInClone(clone, strings.Replace(push, "perch fleet wait", "perch fleet wait --timeout 10m > result || test $? = 3; grep login-check result", 1))
	r.until(3*time.Minute, "the rollback to the last good commit", func() bool { return r.confirmed(good) })

	r.runInClone(clone, "git revert --no-commit HEAD")
	clone.ApplyDiff(manual.Blocks(t, everydayPage, "Remove a Pod", "diff")[0])
	r.runInClone(clone, push)
	if _, isRunning := r.pods()["login-check"]; isRunning || !r.confirmed(clone.Head()) {
		t.Errorf("the node has not removed the check: %+v", r.status())
	}
}

// startIssuer runs an OIDC issuer that grants a token for the client "kubernetes" to whoever knows its password.
func startIssuer(t *testing.T) *httptest.Server {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	toJSON := func(value any) []byte {
		data, err := json.Marshal(value)
		if err != nil {
			t.Error(err)
		}
		return data
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		url := "https://" + r.Host
		var response any
		switch {
		case r.URL.Path == "/.well-known/openid-configuration":
			response = map[string]any{"issuer": url, "jwks_uri": url + "/keys", "id_token_signing_alg_values_supported": []string{"RS256"}}
		case r.URL.Path == "/keys":
			response = map[string]any{"keys": []any{map[string]string{"kty": "RSA", "alg": "RS256", "use": "sig", "n": encode(key.N.Bytes()), "e": "AQAB"}}}
		case r.URL.Path == "/token" && r.PostFormValue("password") == "correct":
			claims := map[string]any{"iss": url, "aud": "kubernetes", "sub": "check", "email": "check@example.com", "exp": time.Now().Add(time.Hour).Unix()}
			payload := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(toJSON(claims))
			digest := sha256.Sum256([]byte(payload))
			signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
			if err != nil {
				t.Error(err)
			}
			response = map[string]string{"token_type": "Bearer", "id_token": payload + "." + encode(signature)}
		default:
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = w.Write(toJSON(response)) // The client may have disconnected.
	}))
	t.Cleanup(server.Close)
	return server
}
