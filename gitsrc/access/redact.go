package access

import (
	"encoding/base64"
	"html"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	redactedText = "xxxxx"
	// maxTrackedSecrets is the number of secrets to redact, including both current and recently rotated ones.
	maxTrackedSecrets = 16
	// minSecretPrefixBytes is the length of the shortest prefix of a secret that is redacted. Prefixes matter because
	// text may have been truncated in the middle of a secret.
	minSecretPrefixBytes = 8
)

// secretSet tracks the secrets that must be redacted.
type secretSet struct {
	mu sync.Mutex
	// entries is ordered from least to most recently used.
	entries []trackedSecret
}

type trackedSecret struct {
	id        string
	encodings []string
}

// add tracks a password, token or passphrase. If it is used for HTTP basic authentication, user is its username.
func (s *secretSet) add(user, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := user + ":" + value
	s.entries = slices.DeleteFunc(s.entries, func(r trackedSecret) bool { return r.id == id })
	s.entries = append(s.entries, trackedSecret{id, secretEncodings(user, value)})
	if len(s.entries) > maxTrackedSecrets {
		s.entries = slices.Delete(s.entries, 0, 1)
	}
}

func (s *secretSet) allEncodings() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, r := range s.entries {
		all = append(all, r.encodings...)
	}
	return all
}

// secretEncodings returns every form in which a secret might appear in text: verbatim, encoded for transport, or
// quoted.
func secretEncodings(user, value string) []string {
	quoted := strconv.Quote(value)
	all := []string{
		value, url.PathEscape(value), url.QueryEscape(value), url.UserPassword("", value).String()[1:],
		quoted[1 : len(quoted)-1], html.EscapeString(value), strings.ToValidUTF8(value, "\uFFFD"),
	}
	for _, raw := range []string{value, user + ":" + value} {
		all = append(all, base64.RawStdEncoding.EncodeToString([]byte(raw)), base64.RawURLEncoding.EncodeToString([]byte(raw)))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Redact replaces all recently used passwords, tokens and passphrases, as well as the proxy passwords in the
// environment, with xxxxx. It matches all of their encodings, and any prefix of at least eight bytes. Private keys are
// not redacted because they are never echoed.
func (a *Access) Redact(text string) string {
	all := append(a.secrets.allEncodings(), proxySecrets()...)
	if len(all) == 0 {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		if n := secretPrefixLen(text[i:], all); n > 0 {
			b.WriteString(redactedText)
			i += n
			continue
		}
		b.WriteByte(text[i])
		i++
	}
	return b.String()
}

// secretPrefixLen returns the length of the longest secret at the start of text, or 0 if there is none.
func secretPrefixLen(text string, encodings []string) int {
	longest := 0
	for _, encoding := range encodings {
		n := 0
		for n < len(encoding) && n < len(text) && encoding[n] == text[n] {
			n++
		}
		if n == len(encoding) || n >= minSecretPrefixBytes {
			longest = max(longest, n)
		}
	}
	return longest
}
