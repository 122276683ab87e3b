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

// Address is a repository URL, taken apart once. Its zero value names nothing.
type Address struct {
	Scheme string // https, http, ssh or local
	User   string // in the URL, or empty
	Host   string // as in the URL with its port, lower case; empty for a local repository
	Path   string // the folder of a local repository; for HTTP escaped as in the URL, and without a slash at its end
	shown  string
}

// Parse reads an https, http, ssh or file URL, git's short form for SSH ([user@]host:path), or an absolute path. A URL that
// holds a password is refused: it would stand in every copy of the configuration. No error shows one.
func Parse(raw string) (Address, error) {
	switch {
	case raw == "":
		return Address{}, errors.New("url: is empty; name a repository, such as https://git.example.com/fleet.git")
	case strings.ContainsFunc(raw, sanitize.IsControl), strings.HasPrefix(raw, "-"):
		return refuse(raw, "starts with a dash or holds control characters")
	case filepath.IsAbs(raw):
		return local(raw, filepath.Clean(raw))
	case strings.Contains(raw, "://"):
		return parseURL(raw)
	}
	return parseShort(raw)
}

const noPassword = "holds a password; put it in a file: source.auth.passwordFile"

func parseURL(raw string) (Address, error) {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return refuse(raw, "cannot be parsed") // url.Error repeats the URL with its password
	case u.RawQuery != "" || u.Fragment != "" || u.ForceQuery:
		return refuse(raw, "has a ? or # part, which repositories do not have")
	case strings.ContainsFunc(u.Path, sanitize.IsControl) || strings.ContainsFunc(u.User.Username(), sanitize.IsControl):
		return refuse(raw, "holds control characters")
	}
	if _, has := u.User.Password(); has {
		return refuse(raw, noPassword)
	}
	switch u.Scheme {
	case "file":
		if (u.Host != "" && u.Host != "localhost") || !filepath.IsAbs(u.Path) {
			return refuse(raw, "file:// needs an absolute path on this machine")
		}
		return local(raw, filepath.Clean(u.Path))
	case "http", "https", "ssh":
	default:
		return refuse(raw, fmt.Sprintf("scheme %q is not one of https, http, ssh, file", u.Scheme))
	}
	if u.Hostname() == "" || strings.HasPrefix(u.Hostname(), "-") {
		return refuse(raw, "has no usable host")
	}
	a := Address{Scheme: u.Scheme, User: u.User.Username(), Host: strings.ToLower(u.Host)}
	if u.Scheme == "ssh" {
		a.Path = u.Path
		if strings.HasPrefix(a.Path, "/~") { // git's way to name a home
			a.Path = a.Path[1:]
		}
		if a.Path == "" || a.Path == "/" {
			return refuse(raw, "names no repository on its host")
		}
		a.shown = u.String()
		return a, nil
	}
	a.Path = strings.TrimRight(u.EscapedPath(), "/")
	// Many hosts take a token in place of the user, so what people see has neither.
	a.shown = u.Scheme + "://" + u.Host + u.EscapedPath()
	return a, nil
}

func local(raw, path string) (Address, error) {
	shown := path
	if strings.HasPrefix(raw, "file://") {
		shown = "file://" + path
	}
	return Address{Scheme: "local", Path: path, shown: shown}, nil
}

var (
	short         = regexp.MustCompile(`^(?:([^@/:\s]+)@)?([^@/:\s]+):(?:([0-9]{1,5}):)?([^\s\\-][^\s]*)$`)
	shortPassword = regexp.MustCompile(`^[^@/\s]+:[^@/\s]*@`)
)

// parseShort reads [user@]host:path, and like go-git [user@]host:port:path.
func parseShort(raw string) (Address, error) {
	if shortPassword.MatchString(raw) {
		return refuse(raw, noPassword)
	}
	m := short.FindStringSubmatch(raw)
	if m == nil || strings.HasPrefix(m[2], "-") {
		return refuse(raw, "is neither a URL nor git@host:path; a local repository needs its absolute path")
	}
	a := Address{Scheme: "ssh", User: m[1], Host: strings.ToLower(m[2]), Path: m[4], shown: raw}
	if m[3] != "" {
		a.Host += ":" + m[3]
	}
	return a, nil
}

func refuse(raw, why string) (Address, error) {
	return Address{}, fmt.Errorf("url %q: %s", redact(raw), why)
}

var (
	query    = regexp.MustCompile(`(?s)[?#].*`)
	userinfo = regexp.MustCompile(`(?s)^(.*?://)?.*@`)
)

// redact hides what may be a secret in a URL that may not even parse: all that stands before the last @, and any query.
func redact(raw string) string {
	return userinfo.ReplaceAllString(query.ReplaceAllString(raw, "?xxxxx"), "${1}xxxxx@")
}

// String is the address for people. It holds no secret, and no user of an HTTP URL, which may be a token.
func (a Address) String() string { return a.shown }

func (a Address) sshAddr() string {
	u := url.URL{Host: a.Host}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22"))
}
