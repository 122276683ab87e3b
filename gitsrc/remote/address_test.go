package remote_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/remote"
)

func TestAddresses(t *testing.T) {
	for raw, want := range map[string][5]string{ // shown, scheme, host, user, path
		"https://git.example.com/fleet.git":           {"https://git.example.com/fleet.git", "https", "git.example.com", "", "/fleet.git"},
		"https://ada@Git.example.com:8443/a%20b/":     {"https://Git.example.com:8443/a%20b/", "https", "git.example.com:8443", "ada", "/a%20b"},
		"http://[::1]:80/x":                           {"http://[::1]:80/x", "http", "[::1]:80", "", "/x"},
		"ssh://git@git.example.com/~ada/fleet.git":    {"ssh://git@git.example.com/~ada/fleet.git", "ssh", "git.example.com", "git", "~ada/fleet.git"},
		"ssh://git.example.com:2222/srv/fleet":        {"ssh://git.example.com:2222/srv/fleet", "ssh", "git.example.com:2222", "", "/srv/fleet"},
		"git@git.example.com:fleet.git":               {"git@git.example.com:fleet.git", "ssh", "git.example.com", "git", "fleet.git"},
		"git.example.com:/srv/fleet@home":             {"git.example.com:/srv/fleet@home", "ssh", "git.example.com", "", "/srv/fleet@home"},
		"git@git.example.com:2222:fleet":              {"git@git.example.com:2222:fleet", "ssh", "git.example.com:2222", "git", "fleet"},
		"file:///srv/fleet/":                          {"file:///srv/fleet", "local", "", "", "/srv/fleet"},
		"/srv/../fleet":                               {"/fleet", "local", "", "", "/fleet"},
		"https://token-in-place-of-user@example.com/": {"https://example.com/", "https", "example.com", "token-in-place-of-user", ""},
	} {
		a, err := remote.Parse(raw)
		if err != nil {
			t.Error(err)
			continue
		}
		if got := [5]string{a.String(), a.Scheme, a.Host, a.User, a.Path}; got != want {
			t.Errorf("%s is %q, want %q", raw, got, want)
		}
	}
}

func TestAddressesThatAreRefused(t *testing.T) {
	const file = "source.auth.passwordFile"
	for raw, says := range map[string]string{
		"":                         "must not be empty",
		"fleet.git":                "absolute local path",
		"-oProxyCommand=x:y":       "start with a dash",
		"ssh://-oProxyCommand=x/y": "host is missing or invalid",
		"-x@git.example.com:y":     "start with a dash",
		"git@-x:y":                 "must be a URL",
		"git@git.example.com:-x":   "must be a URL",
		"git://git.example.com/x":  `scheme "git"`,
		"ext::sh -c x":             "must be a URL",
		"https:///x":               "host is missing or invalid",
		"https://git.example.com/x?token=hunter2": "query or fragment",
		"https://git.example.com/x#hunter2":       "query or fragment",
		"https://git.example.com/%0ax":            "control characters",
		"ssh://git@git.example.com/a%00b":         "control characters",
		"ssh://git@git.example.com/":              "repository path is missing",
		"file://other.example.com/x":              "must have an absolute local path",
		"https://ada:hunter2@git.example.com/x":   file,
		"ssh://ada:hunter2@git.example.com/x":     file,
		"https://ada:@git.example.com/x":          file,
		"file://ada:hunter2@localhost/x":          file,
		"ada:hunter2@git.example.com:x":           file,
		"https://ada:hun/hunter2@git.example.com": "cannot be parsed",
		"https://ada:%zzhunter2@git.example.com/": "cannot be parsed",
		"https://ada:x@hunter2@git.example.com/x": "", // whatever is wrong with it, it is not shown
	} {
		_, err := remote.Parse(raw)
		if err == nil {
			t.Errorf("%q is accepted", raw)
			continue
		}
		errorSays(t, err, "url", says)
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error shows a password: %v", err)
		}
	}
}
