package remote

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Address is a parsed repository URL. The zero value is not a valid address.
type Address struct {
	// Scheme is https, http, ssh or local.
	Scheme string
	// User is the username in the URL, if any.
	User string
	// Host is the lowercase host and optional port. It is empty for a local repository.
	Host string
	// Path is the path of the repository. For HTTP, it is escaped as in the URL and has no trailing slash.
	Path    string
	display string
}

// Parse parses an https, http, ssh or file URL, an scp-like SSH address ([user@]host:path), or an absolute path. It
// rejects URLs that contain a password, which would end up in every copy of the configuration. Errors never contain a
// password.
func Parse(raw string) (Address, error) {
	switch {
	case raw == "":
		return Address{}, errors.New("url must not be empty; specify a repository such as https://git.example.com/fleet.git")
	case strings.ContainsFunc(raw, sanitize.IsControl), strings.HasPrefix(raw, "-"):
		return rejectURL(raw, "must not start with a dash or contain control characters")
	case filepath.IsAbs(raw):
		return newLocalAddress(raw, filepath.Clean(raw))
	case strings.Contains(raw, "://"):
		return parseURL(raw)
	}
	return parseSCPLike(raw)
}

// passwordInURLMessage refuses a password in a URL, because configuration files are world-readable.
const passwordInURLMessage = "must not contain a password; use source.auth.passwordFile instead"

func parseURL(raw string) (Address, error) {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		// The parse error is dropped because url.Error includes the URL and its password.
		return rejectURL(raw, "cannot be parsed")
	case u.RawQuery != "" || u.Fragment != "" || u.ForceQuery:
		return rejectURL(raw, "must not contain a query or fragment")
	case strings.ContainsFunc(u.Path, sanitize.IsControl) || strings.ContainsFunc(u.User.Username(), sanitize.IsControl):
		return rejectURL(raw, "must not contain control characters")
	}
	if _, hasPassword := u.User.Password(); hasPassword {
		return rejectURL(raw, passwordInURLMessage)
	}
	switch u.Scheme {
	case "file":
		if (u.Host != "" && u.Host != "localhost") || !filepath.IsAbs(u.Path) {
			return rejectURL(raw, "a file:// URL must have an absolute local path")
		}
		return newLocalAddress(raw, filepath.Clean(u.Path))
	case "http", "https", "ssh":
	default:
		return rejectURL(raw, fmt.Sprintf("unsupported scheme %q; must be https, http, ssh or file", u.Scheme))
	}
	if u.Hostname() == "" || strings.HasPrefix(u.Hostname(), "-") {
		return rejectURL(raw, "host is missing or invalid")
	}
	a := Address{Scheme: u.Scheme, User: u.User.Username(), Host: strings.ToLower(u.Host)}
	if u.Scheme == "ssh" {
		a.Path = u.Path
		// In Git URLs, "/~" introduces a path relative to a home directory.
		if strings.HasPrefix(a.Path, "/~") {
			a.Path = a.Path[1:]
		}
		if a.Path == "" || a.Path == "/" {
			return rejectURL(raw, "repository path is missing")
		}
		a.display = u.String()
		return a, nil
	}
	a.Path = strings.TrimRight(u.EscapedPath(), "/")
	// Many hosts accept a token as the username, so the username is never displayed.
	a.display = u.Scheme + "://" + u.Host + u.EscapedPath()
	return a, nil
}

func newLocalAddress(raw, path string) (Address, error) {
	display := path
	if strings.HasPrefix(raw, "file://") {
		display = "file://" + path
	}
	return Address{Scheme: "local", Path: path, display: display}, nil
}

var (
	scpLikePattern         = regexp.MustCompile(`^(?:([^@/:\s]+)@)?([^@/:\s]+):(?:([0-9]{1,5}):)?([^\s\\-][^\s]*)$`)
	scpLikePasswordPattern = regexp.MustCompile(`^[^@/\s]+:[^@/\s]*@`)
)

// parseSCPLike parses [user@]host:path and, like go-git, [user@]host:port:path.
func parseSCPLike(raw string) (Address, error) {
	if scpLikePasswordPattern.MatchString(raw) {
		return rejectURL(raw, passwordInURLMessage)
	}
	m := scpLikePattern.FindStringSubmatch(raw)
	if m == nil || strings.HasPrefix(m[2], "-") {
		return rejectURL(raw, "must be a URL, an address of the form git@host:path, or an absolute local path")
	}
	a := Address{Scheme: "ssh", User: m[1], Host: strings.ToLower(m[2]), Path: m[4], display: raw}
	if m[3] != "" {
		a.Host += ":" + m[3]
	}
	return a, nil
}

func rejectURL(raw, reason string) (Address, error) {
	return Address{}, fmt.Errorf("url %q: %s", sanitize.URL(raw, sanitize.Mask), reason)
}

// String returns the address for display. It contains no secrets and omits the username of an HTTP URL, which may be a
// token.
func (a Address) String() string { return a.display }

func (a Address) sshAddr() string {
	u := url.URL{Host: a.Host}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22"))
}
