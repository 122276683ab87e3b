package webhook_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
)

func TestWithoutASecretNothingListens(t *testing.T) {
	for _, c := range []struct {
		name   string
		secret []byte
		err    error
		want   string
	}{
		{"no file", nil, errNoFile, "no such file"},
		{"an empty file", []byte{}, nil, "secretFile must not be empty"},
		{"nothing at all", nil, nil, "secretFile must not be empty"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, err := webhook.Listen(webhook.Config{Listen: "127.0.0.1:0", Provider: "plain", SecretFile: "s"},
				webhook.Options{ReadSecret: func() ([]byte, error) { return c.secret, c.err }, Log: logrus.New()})
			if l != nil || err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, %v", l, err)
			}
		})
	}
}

// The file that systemd has read may have the new secret long since.
func TestOfACredentialOfSystemdItIsSaidWhenANewOneCounts(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		s.secret.Store(&readSecret{text: []byte("old")})
		s.post(http.StatusUnauthorized, publishedPayload, provider.proof, provider.event)
		if log := s.log.String(); !strings.Contains(log, "credential secret only when perch starts: run systemctl restart perch") {
			t.Errorf("%s: %s", provider.provider, log)
		}
	}
}

// A file that was emptied must not make HMAC's empty key the secret, which everybody knows.
func TestWithAnEmptySecretEveryRequestIsRefused(t *testing.T) {
	for _, provider := range all {
		s := listen(t, webhook.Config{Provider: provider.provider})
		for _, now := range []*readSecret{{text: []byte{}}, {err: errNoFile}} {
			s.secret.Store(now)
			for _, proof := range []string{provider.proof, "X-Hub-Signature-256: sha256=" + sign("", publishedPayload),
				"X-Gitea-Signature: " + sign("", publishedPayload), "X-Gitlab-Token: ", "Authorization: Bearer "} {
				s.post(http.StatusServiceUnavailable, publishedPayload, proof, provider.event)
			}
		}
		s.polled(false)
		if log := s.log.String(); !strings.Contains(log, "level=warning") {
			t.Errorf("nobody is told: %s", log)
		}
	}
}
