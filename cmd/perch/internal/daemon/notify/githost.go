package notify

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// These are the formats of the targets that receive commit statuses instead of events. Package commitstatus serves them.
const (
	GitHub  = "github"
	GitLab  = "gitlab"
	Gitea   = "gitea"
	Forgejo = "forgejo"
)

// GitHosts lists the formats for commit statuses.
var GitHosts = []string{GitHub, GitLab, Gitea, Forgejo}

// clusterNamePattern excludes uppercase letters, because GitHub ignores the case of a status's context.
var clusterNamePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// IsCommitStatus reports whether the target receives commit statuses.
func (c Config) IsCommitStatus() bool { return slices.Contains(GitHosts, c.Format) }

// ValidateClusterName returns an error if a name cannot be part of the name of a commit status.
func ValidateClusterName(name string) error {
	if !clusterNamePattern.MatchString(name) {
		return errors.New("must have at most 63 lowercase letters, digits, dots, hyphens and underscores, and start with a letter or digit")
	}
	return nil
}

func (c Config) validateCommitStatus(addProblem func(field, format string, args ...any)) {
	if _, err := c.RepositoryEndpoint(); err != nil {
		addProblem("url", "%v", err)
	}
	if c.BearerTokenFile == "" {
		addProblem("bearerTokenFile", "is required for format %s; it holds a token that may set commit statuses", c.Format)
	}
	if err := ValidateClusterName(c.Cluster); err != nil && c.Cluster != "" {
		addProblem("cluster", "is %q, %v", c.Cluster, err)
	}
	const unsupported = "does not apply to commit statuses; remove it"
	if c.URLFile != "" {
		addProblem("urlFile", unsupported)
	}
	if c.SecretFile != "" {
		addProblem("secretFile", unsupported)
	}
	if len(c.Events) > 0 {
		addProblem("events", unsupported)
	}
}

// apiPathPattern matches the path of a repository in the API of any of the hosts.
var apiPathPattern = regexp.MustCompile(`/api/v4/projects/[^/]+$|/api/v[13]/repos/[^/]+/[^/]+$|^/repos/[^/]+/[^/]+$`)

// RepositoryEndpoint returns the URL of the repository in the Git host's API. URL is the repository's web or HTTPS
// clone URL, or already the URL in the API. Errors omit it, because it may contain a password.
func (c Config) RepositoryEndpoint() (string, error) {
	errNotRepository := errors.New("must be the URL of the repository, such as https://git.example.com/platform/fleet")
	u, err := url.Parse(c.URL)
	switch {
	case err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "":
		return "", errNotRepository
	case u.User != nil:
		return "", errors.New("must not contain a username or password")
	}
	if _, err := parseURL(c.URL); err != nil {
		return "", err
	}
	host := strings.ToLower(u.Host)
	origin := u.Scheme + "://" + host
	path := strings.TrimRight(u.EscapedPath(), "/")
	// Only GitHub serves its API at the root of a host. Elsewhere, "repos" can be a group or a base path.
	if apiPathPattern.MatchString(path) && (c.Format == GitHub || strings.Contains(path, "/api/")) {
		return origin + path, nil
	}
	segments := strings.Split(strings.TrimPrefix(strings.TrimSuffix(path, ".git"), "/"), "/")
	isMalformed := slices.ContainsFunc(segments, func(s string) bool { return slices.Contains([]string{"", ".", "..", "-"}, s) })
	if isMalformed || len(segments) < 2 || (c.Format == GitHub && len(segments) > 2) {
		return "", errNotRepository
	}
	base := segments[:len(segments)-2]
	repository := strings.Join(segments[len(segments)-2:], "/")
	switch {
	case c.Format == GitLab:
		return origin + "/api/v4/projects/" + strings.Join(segments, "%2F"), nil
	case c.Format != GitHub:
		return strings.Join(slices.Concat([]string{origin}, base, []string{"api/v1/repos", repository}), "/"), nil
	case host == "github.com" || strings.HasSuffix(host, ".ghe.com"):
		return "https://api." + host + "/repos/" + repository, nil
	}
	return origin + "/api/v3/repos/" + repository, nil
}
