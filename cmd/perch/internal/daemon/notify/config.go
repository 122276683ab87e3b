package notify

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Config is one of `notifications` of the agent's configuration.
type Config struct {
	// URL is where notifications are posted to: https, or http on this machine. If the URL itself is a secret, as Slack's is,
	// URLFile names the file that holds it.
	URL     string `json:"url,omitempty"`
	URLFile string `json:"urlFile,omitempty"`
	Format  string `json:"format,omitempty"` // json or slack; json
	Events  []Kind `json:"events,omitempty"` // all but Confirmed

	SecretFile      string          `json:"secretFile,omitempty"`      // its HMAC-SHA256 over the body is sent as X-Hub-Signature-256
	BearerTokenFile string          `json:"bearerTokenFile,omitempty"` // sent as Authorization: Bearer
	CAFile          string          `json:"caFile,omitempty"`          // in place of the system's
	Timeout         metav1.Duration `json:"timeout,omitempty"`         // of one attempt; 10s
}

const (
	defaultTimeout = 10 * time.Second
	longestTimeout = time.Minute
	// MaxTargets bounds the cost of notifications for this node.
	MaxTargets = 16
)

// Validate returns every mistake of the targets; a field is named like [0].url. It does not read files.
func Validate(targets []Config) (found strictyaml.Problems) {
	wrong := found.Add
	if len(targets) > MaxTargets {
		wrong("", "names %d targets, must be at most %d", len(targets), MaxTargets)
	}
	at := map[string]int{}
	for i, c := range targets {
		c.validate(func(field, format string, args ...any) {
			wrong(strings.TrimSuffix(fmt.Sprintf("[%d].%s", i, field), "."), format, args...)
		})
		if first, twice := at[c.id()]; twice {
			wrong(fmt.Sprintf("[%d]", i), "is the same target as [%d]; put all its events there", first)
		} else {
			at[c.id()] = i
		}
	}
	return found
}

func (c Config) validate(wrong func(field, format string, args ...any)) {
	switch {
	case c.URL != "" && c.URLFile != "":
		wrong("urlFile", "cannot be used together with url; keep one of them")
	case c.URL == "" && c.URLFile == "":
		wrong("", "has no url, which says where to post to; one that is a secret belongs into a file that urlFile names")
	case c.URL != "":
		if _, err := parseURL(c.URL); err != nil {
			wrong("url", "%v", err)
		}
	}
	if _, known := formats[c.format()]; !known {
		wrong("format", "is %q, must be json or slack", c.Format)
	}
	for i, kind := range c.Events {
		if !slices.Contains(Kinds, kind) {
			wrong(fmt.Sprintf("events[%d]", i), "is %q, must be one of %s", kind, strings.Trim(fmt.Sprint(Kinds), "[]"))
		}
	}
	for _, file := range []struct{ field, name string }{{"urlFile", c.URLFile}, {"secretFile", c.SecretFile}, {"bearerTokenFile", c.BearerTokenFile}, {"caFile", c.CAFile}} {
		if err := secretfile.Validate(file.name); file.name != "" && err != nil {
			wrong(file.field, "%v", err)
		}
	}
	if d := c.Timeout.Duration; d < 0 || d > longestTimeout {
		wrong("timeout", "is %s, must be from 0s to %s", d, longestTimeout)
	}
}

// parseURL omits the URL from its errors: it may be a secret.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http") || strings.ContainsFunc(text, sanitize.IsControl):
		return nil, fmt.Errorf("must be a URL like https://hooks.example.com/perch")
	case u.User != nil:
		return nil, fmt.Errorf("holds a user or password, which everybody could read; use bearerTokenFile, or urlFile for a URL that is a secret")
	case u.Scheme == "http" && !access.IsLoopback(u.Host):
		return nil, fmt.Errorf("would send what it says over the network unencrypted; write https")
	}
	return u, nil
}

func (c Config) format() string { return cmp.Or(c.Format, "json") }

func (c Config) wants(kind Kind) bool {
	return len(c.Events) == 0 && kind != Confirmed || slices.Contains(c.Events, kind)
}
