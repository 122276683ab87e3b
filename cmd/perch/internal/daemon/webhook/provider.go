package webhook

import (
	"crypto/sha256"
	"crypto/subtle"
	"io"
	"net/http"
	"slices"
	"strings"
)

// The results of authenticated requests.
const (
	Push    = "push"    // the agent polls Git
	Ping    = "ping"    // the provider tests the webhook
	Ignored = "ignored" // something else happened in the repository
)

// Results are the values that Options.Result gets for them.
var Results = []string{Push, Ping, Ignored}

// provider says how requests prove that they know the secret, and what they are about. It has a signature or a token.
type provider struct {
	signature func(http.Header) string               // HMAC-SHA256 in hex
	signed    func(http.Header, io.Reader) io.Reader // the signed part of the body; nil: all of it
	token     func(http.Header) string               // the secret itself
	event     func(http.Header) string               // one of Results
}

// providers are those that can be named in the configuration. Their headers are as documented by:
//
//   - github: docs.github.com, "Validating webhook deliveries"
//   - gitlab: docs.gitlab.com, "Webhooks", "Webhook events". A system hook, "System hooks", says only in its body what has happened, and
//     that is not read: a look too many costs little
//   - gitea: docs.gitea.com, "Webhooks"; Forgejo sends the same headers under its own name as well, and is believed by that
//   - bitbucket: support.atlassian.com/bitbucket-cloud, "Event payloads"; confluence.atlassian.com/bitbucketserver, "Event payload", for
//     Data Center and its mirrors
//   - plain: RFC 6750, 2.1
var providers = map[string]provider{
	"github": {
		signature: func(h http.Header) string { return afterPrefix("sha256=", headerValue(h, "X-Hub-Signature-256")) },
		event:     event([]string{"push"}, "ping", "X-GitHub-Event"),
	},
	"gitlab": {
		token: func(h http.Header) string { return headerValue(h, "X-Gitlab-Token") },
		event: event([]string{"Push Hook", "Tag Push Hook", "System Hook"}, "", "X-Gitlab-Event"),
	},
	"gitea": {
		signature: func(h http.Header) string { return headerValue(h, "X-Forgejo-Signature", "X-Gitea-Signature") },
		signed:    signedPart,
		event:     event([]string{"push"}, "ping", "X-Forgejo-Event", "X-Gitea-Event"),
	},
	"bitbucket": {
		signature: func(h http.Header) string { return afterPrefix("sha256=", headerValue(h, "X-Hub-Signature")) },
		event:     event([]string{"repo:push", "repo:refs_changed", "mirror:repo_synchronized"}, "diagnostics:ping", "X-Event-Key"),
	},
	"plain": {
		token: func(h http.Header) string { return afterPrefix("Bearer ", headerValue(h, "Authorization")) },
		event: func(http.Header) string { return Push },
	},
}

// headerValue returns the value of the first of these headers that is present. If that is repeated it returns nothing: it would
// be unclear which value counts.
func headerValue(h http.Header, names ...string) string {
	for _, name := range names {
		if values := h.Values(name); len(values) == 1 {
			return values[0]
		} else if len(values) > 1 {
			return ""
		}
	}
	return ""
}

// afterPrefix returns what follows a prefix. Case is ignored, as in the name of an authentication scheme.
func afterPrefix(prefix, value string) string {
	if len(value) < len(prefix) || !strings.EqualFold(value[:len(prefix)], prefix) {
		return ""
	}
	return value[len(prefix):]
}

func event(pushes []string, ping string, headers ...string) func(http.Header) string {
	return func(h http.Header) string {
		switch name := headerValue(h, headers...); {
		case slices.Contains(pushes, name):
			return Push
		case name != "" && name == ping:
			return Ping
		default:
			return Ignored
		}
	}
}

// same compares in a time that reveals neither the first difference nor the length of the secret.
func same(text string, secret []byte) bool {
	a, b := sha256.Sum256([]byte(text)), sha256.Sum256(secret)
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}
