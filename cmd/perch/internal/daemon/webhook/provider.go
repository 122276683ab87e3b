package webhook

import (
	"crypto/sha256"
	"crypto/subtle"
	"io"
	"net/http"
	"slices"
	"strings"
)

// These are the results of authenticated requests.
const (
	ResultPush    = "push"    // The request triggers a Git poll.
	ResultPing    = "ping"    // The provider is testing the webhook.
	ResultIgnored = "ignored" // The event is not a push.
)

// Results lists the values that Options.OnResult receives for authenticated requests.
var Results = []string{ResultPush, ResultPing, ResultIgnored}

// provider defines how to authenticate and classify a Git host's requests. Either signature or token is set.
type provider struct {
	// signature extracts the hex-encoded HMAC-SHA256.
	signature func(http.Header) string
	// signedPayload returns the signed part of the body. If it is nil, the whole body is signed.
	signedPayload func(http.Header, io.Reader) io.Reader
	// token extracts the shared secret.
	token func(http.Header) string
	// classifyEvent returns one of Results.
	classifyEvent func(http.Header) string
}

// providers maps the values of webhook.provider to their implementations. The headers are documented in:
//
//   - github: docs.github.com, "Validating webhook deliveries"
//   - gitlab: docs.gitlab.com, "Webhooks", "Webhook events". System hooks ("System hooks") carry the event type only
//     in the body, which is not parsed, so they all trigger a poll. An extra poll is cheap.
//   - gitea: docs.gitea.com, "Webhooks". Forgejo also sends the headers under its own name, and those take precedence.
//   - bitbucket: support.atlassian.com/bitbucket-cloud, "Event payloads"; confluence.atlassian.com/bitbucketserver, "Event payload", for
//     Data Center and its mirrors
//   - plain: RFC 6750, 2.1
var providers = map[string]provider{
	"github": {
		signature:     func(h http.Header) string { return cutPrefixFold("sha256=", headerValue(h, "X-Hub-Signature-256")) },
		classifyEvent: newEventClassifier([]string{"push"}, "ping", "X-GitHub-Event"),
	},
	"gitlab": {
		token:         func(h http.Header) string { return headerValue(h, "X-Gitlab-Token") },
		classifyEvent: newEventClassifier([]string{"Push Hook", "Tag Push Hook", "System Hook"}, "", "X-Gitlab-Event"),
	},
	"gitea": {
		signature:     func(h http.Header) string { return headerValue(h, "X-Forgejo-Signature", "X-Gitea-Signature") },
		signedPayload: signedPayload,
		classifyEvent: newEventClassifier([]string{"push"}, "ping", "X-Forgejo-Event", "X-Gitea-Event"),
	},
	"bitbucket": {
		signature:     func(h http.Header) string { return cutPrefixFold("sha256=", headerValue(h, "X-Hub-Signature")) },
		classifyEvent: newEventClassifier([]string{"repo:push", "repo:refs_changed", "mirror:repo_synchronized"}, "diagnostics:ping", "X-Event-Key"),
	},
	"plain": {
		token:         func(h http.Header) string { return cutPrefixFold("Bearer ", headerValue(h, "Authorization")) },
		classifyEvent: func(http.Header) string { return ResultPush },
	},
}

// headerValue returns the value of the first named header that is present. It returns an empty string if that header is
// repeated, because the value would be ambiguous.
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

// cutPrefixFold returns value without prefix, or an empty string if the prefix is missing. The match is
// case-insensitive, as authentication scheme names are.
func cutPrefixFold(prefix, value string) string {
	if len(value) < len(prefix) || !strings.EqualFold(value[:len(prefix)], prefix) {
		return ""
	}
	return value[len(prefix):]
}

func newEventClassifier(pushes []string, ping string, headers ...string) func(http.Header) string {
	return func(h http.Header) string {
		switch name := headerValue(h, headers...); {
		case slices.Contains(pushes, name):
			return ResultPush
		case name != "" && name == ping:
			return ResultPing
		default:
			return ResultIgnored
		}
	}
}

// isEqualConstantTime compares text with secret without leaking the secret's length or the position of the first
// difference through timing.
func isEqualConstantTime(text string, secret []byte) bool {
	a, b := sha256.Sum256([]byte(text)), sha256.Sum256(secret)
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}
