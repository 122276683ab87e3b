package setup

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc/access"
)

func TestOptions_ReplaceTheKindOfCredential(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	const httpsURL, sshURL = "https://git.example.com/a.git", "git@git.example.com:a.git"
	existing := map[string]struct{ url, auth string }{
		"a token":                {httpsURL, "{username: old, tokenFile: /old, caFile: /ca, clientCertificateFile: /c, clientKeyFile: /k}"},
		"a password":             {httpsURL, "\n    username: old\n    passwordFile: /old"},
		"a bearer token":         {httpsURL, "{bearerTokenFile: /old}"},
		"an SSH key":             {sshURL, "{username: login, sshKeyFile: /old, sshPassphraseFile: /p, knownHostsFile: /h}"},
		"an App on one line":     {httpsURL, "{githubApp: {appID: 1, installationID: 2, privateKeyFile: /old}}"},
		"an App in a block":      {httpsURL, "\n    githubApp: # Ours.\n      appID: 1\n\n      installationID: 2\n      privateKeyFile: /old\n      apiURL: >-\n        https://example.com\n    caFile: /ca"},
		"an App in wrapped JSON": {httpsURL, "{\"githubApp\": {\n    \"appID\": 1,\n    \"installationID\": 2,\n    \"privateKeyFile\": \"/old\"\n   }}"},
	}
	given := map[string]map[string][]string{
		"a token":        {"url": {httpsURL}, "token-file": {file}},
		"a password":     {"url": {httpsURL}, "password-file": {file}, "username": {"new"}},
		"a bearer token": {"url": {httpsURL}, "bearer-token-file": {file}},
		"an SSH key":     {"url": {sshURL}, "ssh-key-file": {file}},
		"an App":         {"url": {httpsURL}, "github-app-key-file": {file}, "github-app-id": {"3"}, "github-app-installation-id": {"4"}},
	}
	apply := func(t *testing.T, text string, values map[string][]string) (*document, access.Config, error) {
		d, err := parseDocument([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if err := (Options{Values: values}).applyFlags(d, nil); err != nil {
			t.Fatal(err)
		}
		c, err := config.Parse("perch.yaml", d.bytes())
		return d, c.Source.Auth, err
	}
	const header = `apiVersion: perch/v1alpha1
kind: AgentConfiguration
kubelet: {staticPodPath: /manifests, healthz: "http://127.0.0.1:1/healthz"}
source:
  url: `
	for oldName, old := range existing {
		for newName, values := range given {
			t.Run(newName+" replaces "+oldName, func(t *testing.T) {
				d, auth, err := apply(t, header+old.url+"\n  auth: "+old.auth+"\n", values)
				if err != nil {
					t.Fatalf("%v\n%s", err, d.text)
				}
				if !strings.Contains(d.text, "/old") {
					t.Errorf("the old credential is not kept as a comment:\n%s", d.text)
				}
				// The validation accepts a username for either protocol.
				wantUsername := map[string]string{"a token, a token": "old", "a token, a password": "old", "an SSH key, an SSH key": "login"}[newName+", "+oldName]
				if values["username"] == nil && auth.Username != wantUsername {
					t.Errorf("got the username %q, want %q", auth.Username, wantUsername)
				}
				if again, same, _ := apply(t, d.text, values); len(again.applied) > 0 || !reflect.DeepEqual(same, auth) {
					t.Errorf("a second run applies %v", again.applied)
				}
			})
		}
	}
	t.Run("conflicting flags are not resolved silently", func(t *testing.T) {
		if _, _, err := apply(t, header+httpsURL+"\n", map[string][]string{"token-file": {file}, "github-app-id": {"3"}}); err == nil {
			t.Error("the configuration is valid")
		}
	})
}
