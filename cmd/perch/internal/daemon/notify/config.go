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

// Config configures one notification target, an entry of `notifications` in the agent configuration.
type Config struct {
	// URL is the endpoint that notifications are posted to. It must use https, or http with a loopback address.
	// For a commit status, it is the URL of the repository.
	URL string `json:"url,omitempty"`
	// URLFile is the path of a file that contains the URL. Use it instead of URL if the URL is a secret, as with Slack.
	URLFile string `json:"urlFile,omitempty"`
	// Format is the payload format, json (the default) or slack, or the Git host that receives commit statuses.
	Format string `json:"format,omitempty"`
	// Cluster is the name of this node's cluster in an event or a commit status. For events, the default is source.path.
	Cluster string `json:"cluster,omitempty"`
	// Events lists the event kinds to send. The default is every kind except Confirmed.
	Events []Kind `json:"events,omitempty"`

	// SecretFile holds the key for the HMAC-SHA256 of the body, which is sent in the X-Hub-Signature-256 header.
	SecretFile string `json:"secretFile,omitempty"`
	// BearerTokenFile holds the bearer token for the Authorization header.
	BearerTokenFile string `json:"bearerTokenFile,omitempty"`
	// CAFile holds CA certificates that replace the system roots.
	CAFile string `json:"caFile,omitempty"`
	// Timeout limits each delivery attempt. The default is 10s.
	Timeout metav1.Duration `json:"timeout,omitempty"`
}

const (
	defaultTimeout = 10 * time.Second
	maxTimeout     = time.Minute
	// MaxTargets limits the number of targets, which bounds the resources that notifications use.
	MaxTargets = 16
)

// Validate returns all validation errors in targets, with field paths such as [0].url. It does not read any files.
func Validate(targets []Config) (problems strictyaml.Problems) {
	addProblem := problems.Add
	if len(targets) > MaxTargets {
		addProblem("", "has %d targets, must have at most %d", len(targets), MaxTargets)
	}
	indexByID := map[string]int{}
	for i, c := range targets {
		c.validate(func(field, format string, args ...any) {
			addProblem(strings.TrimSuffix(fmt.Sprintf("[%d].%s", i, field), "."), format, args...)
		})
		if first, isDuplicate := indexByID[c.TargetID()]; isDuplicate && c.IsCommitStatus() {
			addProblem(fmt.Sprintf("[%d]", i), "duplicates target [%d]; remove it", first)
		} else if isDuplicate {
			addProblem(fmt.Sprintf("[%d]", i), "duplicates target [%d]; merge their events into one entry", first)
		} else {
			indexByID[c.TargetID()] = i
		}
	}
	return problems
}

func (c Config) validate(addProblem func(field, format string, args ...any)) {
	switch {
	case c.IsCommitStatus():
		c.validateCommitStatus(addProblem)
	case c.URL != "" && c.URLFile != "":
		addProblem("urlFile", "must not be set together with url")
	case c.URL == "" && c.URLFile == "":
		addProblem("", "must set url, or urlFile if the URL is a secret")
	case c.URL != "":
		if _, err := parseURL(c.URL); err != nil {
			addProblem("url", "%v", err)
		}
	}
	if _, known := formatters[c.formatOrDefault()]; !known && !c.IsCommitStatus() {
		addProblem("format", "is %q, must be json or slack, or for commit statuses one of %s", c.Format, strings.Join(GitHosts, ", "))
	} else if known && (len(c.Cluster) > maxFieldBytes || strings.ContainsFunc(c.Cluster, sanitize.IsControl)) {
		addProblem("cluster", "must be one line of at most %d bytes, without control characters", maxFieldBytes)
	}
	for i, kind := range c.Events {
		if !slices.Contains(Kinds, kind) {
			addProblem(fmt.Sprintf("events[%d]", i), "is %q, must be one of %s", kind, strings.Trim(fmt.Sprint(Kinds), "[]"))
		}
	}
	for _, file := range []struct{ field, name string }{{"urlFile", c.URLFile}, {"secretFile", c.SecretFile}, {"bearerTokenFile", c.BearerTokenFile}, {"caFile", c.CAFile}} {
		if err := secretfile.Validate(file.name); file.name != "" && err != nil {
			addProblem(file.field, "%v", err)
		}
	}
	if d := c.Timeout.Duration; d < 0 || d > maxTimeout {
		addProblem("timeout", "is %s, must be between 0s and %s", d, maxTimeout)
	}
}

// parseURL parses and validates a target URL. Its errors omit the URL, which may be a secret.
func parseURL(rawURL string) (*url.URL, error) {
	u, err := url.Parse(rawURL)
	isHTTP := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	switch {
	case !isHTTP || u.Hostname() == "" || strings.ContainsFunc(rawURL, sanitize.IsControl):
		return nil, fmt.Errorf("must be a URL such as https://hooks.example.com/perch")
	case u.User != nil:
		return nil, fmt.Errorf("must not contain a username or password, which any user could read; use bearerTokenFile, or urlFile if the URL is a secret")
	case u.Scheme == "http" && !access.IsLoopback(u.Host):
		return nil, fmt.Errorf("must use https; http would send notifications over the network unencrypted")
	}
	return u, nil
}

func (c Config) formatOrDefault() string { return cmp.Or(c.Format, "json") }

func (c Config) isSubscribedTo(kind Kind) bool {
	return len(c.Events) == 0 && kind != Confirmed || slices.Contains(c.Events, kind)
}
