package webhook_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
)

func TestTheSignatureThatGitHubPublishesIsRight(t *testing.T) {
	if got := sign(published, publishedPayload); got != publishedSignature {
		t.Fatalf("the test itself signs wrongly: %s", got)
	}
	s := listen(t, webhook.Config{Provider: "github"})
	s.post(http.StatusAccepted, publishedPayload, "X-Hub-Signature-256: sha256="+publishedSignature, "X-GitHub-Event: push")
	s.polled(true)
	s.counted(webhook.ResultPush)
}

// provided is a request as a provider sends it when the secret is the published one, and the payload too.
type provided struct{ provider, proof, event string }

var all = []provided{
	{"github", "X-Hub-Signature-256: sha256=" + publishedSignature, "X-GitHub-Event: push"},
	{"gitlab", "X-Gitlab-Token: " + published, "X-Gitlab-Event: Push Hook"},
	{"gitea", "X-Gitea-Signature: " + publishedSignature, "X-Gitea-Event: push"},
	{"plain", "Authorization: Bearer " + published, "X-Nothing: here"},
	{"bitbucket", "X-Hub-Signature: sha256=" + publishedSignature, "X-Event-Key: repo:push"},
}

func TestWhichRequestsCauseAPoll(t *testing.T) {
	for _, c := range []struct {
		name     string
		provider string
		headers  []string
		status   int
		counted  string
	}{
		{"a push, github", "github", []string{all[0].proof, all[0].event}, 202, webhook.ResultPush},
		{"a ping, github", "github", []string{all[0].proof, "X-GitHub-Event: ping"}, 200, webhook.ResultPing},
		{"something else, github", "github", []string{all[0].proof, "X-GitHub-Event: issues"}, 202, webhook.ResultIgnored},
		{"no event, github", "github", []string{all[0].proof}, 202, webhook.ResultIgnored},
		{"a push, gitlab", "gitlab", []string{all[1].proof, all[1].event}, 202, webhook.ResultPush},
		{"a tag, gitlab", "gitlab", []string{all[1].proof, "X-Gitlab-Event: Tag Push Hook"}, 202, webhook.ResultPush},
		{"a system hook, gitlab", "gitlab", []string{all[1].proof, "X-Gitlab-Event: System Hook"}, 202, webhook.ResultPush},
		{"something else, gitlab", "gitlab", []string{all[1].proof, "X-Gitlab-Event: Note Hook"}, 202, webhook.ResultIgnored},
		{"no event, gitlab", "gitlab", []string{all[1].proof}, 202, webhook.ResultIgnored},
		{"a push, gitea", "gitea", []string{all[2].proof, all[2].event}, 202, webhook.ResultPush},
		{"a push, forgejo", "gitea", []string{"X-Forgejo-Signature: " + publishedSignature, "X-Forgejo-Event: push"}, 202, webhook.ResultPush},
		{"a push, forgejo under both names", "gitea", []string{"X-Forgejo-Signature: " + publishedSignature, all[2].proof, "X-Forgejo-Event: push", all[2].event}, 202, webhook.ResultPush},
		{"forgejo's own signature counts", "gitea", []string{"X-Forgejo-Signature: " + sign("x", publishedPayload), all[2].proof, "X-Forgejo-Event: push"}, 401, webhook.ReasonBadSignature},
		{"two of forgejo's signatures", "gitea", []string{"X-Forgejo-Signature: " + publishedSignature, "X-Forgejo-Signature: x", all[2].proof, "X-Forgejo-Event: push"}, 401, webhook.ReasonBadSignature},
		{"something else, gitea", "gitea", []string{all[2].proof, "X-Gitea-Event: issues"}, 202, webhook.ResultIgnored},
		{"a push, bitbucket cloud", "bitbucket", []string{all[4].proof, all[4].event}, 202, webhook.ResultPush},
		{"a push, bitbucket data center", "bitbucket", []string{all[4].proof, "X-Event-Key: repo:refs_changed"}, 202, webhook.ResultPush},
		{"a ping, bitbucket data center", "bitbucket", []string{all[4].proof, "X-Event-Key: diagnostics:ping"}, 200, webhook.ResultPing},
		{"something else, bitbucket", "bitbucket", []string{all[4].proof, "X-Event-Key: pullrequest:created"}, 202, webhook.ResultIgnored},
		{"plain", "plain", []string{all[3].proof}, 202, webhook.ResultPush},
		{"plain, in small letters", "plain", []string{"Authorization: bearer " + published}, 202, webhook.ResultPush},
		{"no signature", "github", []string{all[0].event}, 401, webhook.ReasonBadSignature},
		{"an empty signature", "github", []string{"X-Hub-Signature-256: ", all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature of nothing", "github", []string{"X-Hub-Signature-256: sha256=", all[0].event}, 401, webhook.ReasonBadSignature},
		{"a short signature", "github", []string{"X-Hub-Signature-256: sha256=" + publishedSignature[:62], all[0].event}, 401, webhook.ReasonBadSignature},
		{"a long signature", "github", []string{"X-Hub-Signature-256: sha256=" + publishedSignature + "00", all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature that is no hex", "github", []string{"X-Hub-Signature-256: sha256=" + strings.Repeat("x", 64), all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature without its algorithm", "github", []string{"X-Hub-Signature-256: " + publishedSignature, all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature of another algorithm", "github", []string{"X-Hub-Signature-256: sha1=" + publishedSignature, all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature by another secret", "github", []string{"X-Hub-Signature-256: sha256=" + sign("another", publishedPayload), all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature by the empty secret", "github", []string{"X-Hub-Signature-256: sha256=" + sign("", publishedPayload), all[0].event}, 401, webhook.ReasonBadSignature},
		{"a signature of another body", "github", []string{"X-Hub-Signature-256: sha256=" + sign(published, "Hello"), all[0].event}, 401, webhook.ReasonBadSignature},
		{"two signatures, the right one first", "github", []string{all[0].proof, "X-Hub-Signature-256: sha256=" + sign("x", ""), all[0].event}, 401, webhook.ReasonBadSignature},
		{"two signatures, the right one last", "github", []string{"X-Hub-Signature-256: sha256=" + sign("x", ""), all[0].proof, all[0].event}, 401, webhook.ReasonBadSignature},
		{"a ping that knows no secret", "github", []string{"X-GitHub-Event: ping"}, 401, webhook.ReasonBadSignature},
		{"the beginning of the token", "gitlab", []string{"X-Gitlab-Token: " + published[:10], all[1].event}, 401, webhook.ReasonBadSignature},
		{"a token that begins well", "gitlab", []string{"X-Gitlab-Token: " + published + "x", all[1].event}, 401, webhook.ReasonBadSignature},
		{"an empty token", "gitlab", []string{"X-Gitlab-Token: ", all[1].event}, 401, webhook.ReasonBadSignature},
		{"another scheme", "plain", []string{"Authorization: Basic " + published}, 401, webhook.ReasonBadSignature},
		{"no scheme", "plain", []string{"Authorization: " + published}, 401, webhook.ReasonBadSignature},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := listen(t, webhook.Config{Provider: c.provider})
			s.post(c.status, publishedPayload, c.headers...)
			s.polled(c.counted == webhook.ResultPush)
			s.counted(c.counted)
		})
	}
}

func TestTheSignatureOfAnotherProviderIsRefused(t *testing.T) {
	for _, configured := range all {
		s := listen(t, webhook.Config{Provider: configured.provider})
		for _, sent := range all {
			if sent != configured {
				s.post(http.StatusUnauthorized, publishedPayload, sent.proof, sent.event, configured.event)
			}
		}
		s.polled(false)
		s.counted(slices.Repeat([]string{webhook.ReasonBadSignature}, len(all)-1)...)
		s.post(http.StatusAccepted, publishedPayload, configured.proof, configured.event)
		s.polled(true)
	}
}

// Gitea and Forgejo sign the JSON also where it comes as a form: services/webhook/deliver.go, services/webhook/default.go.
func TestTheSignatureOfAFormIsThatOfItsPayload(t *testing.T) {
	const form = "Content-Type: application/x-www-form-urlencoded"
	json := `{"ref": "refs/heads/main", "commits": [{"message": "1 + 1 = 100 % & é` + strings.Repeat("\\n+", 50_000) + `"}]}`
	proof := "X-Gitea-Signature: " + sign(published, json)
	s := listen(t, webhook.Config{Provider: "gitea"})
	s.post(http.StatusAccepted, url.Values{"payload": {json}}.Encode(), form, proof, "X-Gitea-Event: push")
	s.polled(true)
	s.counted(webhook.ResultPush)
	for body, status := range map[string]int{
		url.Values{"payload": {json + " "}}.Encode():              http.StatusUnauthorized,
		url.Values{"payload": {json}, "payload2": {"x"}}.Encode(): http.StatusBadRequest,
		json:          http.StatusBadRequest,
		"payload=%zz": http.StatusBadRequest,
		"payload=%1":  http.StatusBadRequest,
		"":            http.StatusBadRequest,
	} {
		s.post(status, body, form, proof, "X-Gitea-Event: push")
	}
	s.polled(false)
}

func TestOnlyAPostIsARequest(t *testing.T) {
	for _, method := range []string{"GET", "HEAD", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE", "PROPFIND"} {
		s := listen(t, webhook.Config{Provider: "plain"})
		status, header, _ := s.request(method, nil, all[3].proof)
		if status != http.StatusMethodNotAllowed || header.Get("Allow") != "POST" {
			t.Errorf("%s: %d %v", method, status, header)
		}
		s.polled(false)
		s.counted(webhook.ReasonBadMethod)
	}
}

func TestAResponseRevealsNothingAboutTheNode(t *testing.T) {
	s := listen(t, webhook.Config{Provider: "github"})
	want := map[string]string{"": "Unauthorized\n", all[0].proof: "accepted\n"}
	for _, proof := range []string{"", all[0].proof} {
		headers := []string{all[0].event}
		if proof != "" {
			headers = append(headers, proof)
		}
		_, header, text := s.request(http.MethodPost, strings.NewReader(publishedPayload), headers...)
		if text != want[proof] {
			t.Errorf("said %q", text)
		}
		for name := range header {
			switch name {
			case "Date", "Content-Length", "Content-Type", "X-Content-Type-Options", "Connection":
			default:
				t.Errorf("said %s: %s", name, header.Get(name))
			}
		}
	}
	if log := s.log.String(); strings.Contains(log, published) || strings.Contains(log, publishedSignature) {
		t.Errorf("the log has the secret or the signature: %s", log)
	}
	if log := s.log.String(); !strings.Contains(log, "level=warning") || !strings.Contains(log, "missing or malformed signature") {
		t.Errorf("the log does not warn: %s", log)
	}
}

func TestANewSecretCountsAtOnce(t *testing.T) {
	s := listen(t, webhook.Config{Provider: "gitea"})
	s.post(http.StatusAccepted, publishedPayload, all[2].proof, all[2].event)
	s.secret.Store(&readSecret{text: []byte("new")})
	s.post(http.StatusUnauthorized, publishedPayload, all[2].proof, all[2].event)
	s.post(http.StatusAccepted, publishedPayload, "X-Gitea-Signature: "+sign("new", publishedPayload), all[2].event)
	s.counted(webhook.ResultPush, webhook.ReasonBadSignature, webhook.ResultPush)
}
