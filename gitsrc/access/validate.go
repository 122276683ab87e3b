package access

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Validate reports every mistake that can be seen without opening a file: fields that contradict each other, or a URL of this
// scheme (http, https, ssh or local) and host (with or without a port). With another scheme only the fields are compared. They are
// named by their paths below source.auth: "githubApp.appID".
func (c Config) Validate(scheme, host string) (found strictyaml.Problems) {
	wrong := found.Add
	c.validateScheme(scheme, host, wrong)
	c.validatePasswords(scheme, wrong)
	if c.ClientKeyFile != "" && c.ClientCertificateFile == "" {
		wrong("clientKeyFile", "is of no use without clientCertificateFile")
	}
	if c.SSHPassphraseFile != "" && c.SSHKeyFile == "" {
		wrong("sshPassphraseFile", "is of no use without sshKeyFile")
	}
	if c.GitHubApp != nil {
		c.GitHubApp.validate(wrong)
	}
	for _, f := range slices.Concat(c.passwords(), c.tls(), c.ssh()) {
		if f.field != "githubApp" {
			validateName(f, wrong)
		}
	}
	return found
}

type report func(field, format string, args ...any)

func (c Config) validateScheme(scheme, host string, wrong report) {
	refuse := func(files []namedFile, why string) {
		for _, f := range files {
			wrong(f.field, "%s", why)
		}
	}
	switch scheme {
	case "local":
		refuse(slices.Concat(c.passwords(), c.tls(), c.ssh()), "is of no use: the repository is on this machine")
		if c.Username != "" {
			wrong("username", "is of no use: the repository is on this machine")
		}
	case "ssh":
		refuse(append(c.passwords(), c.tls()...), "is for https, and the URL is ssh; ssh takes sshKeyFile")
	case "https":
		refuse(c.ssh(), "is for ssh, and the URL is https")
	case "http":
		refuse(c.ssh(), "is for ssh, and the URL is http")
		refuse(c.tls(), "is for https, and the URL is http")
		if !IsLoopback(host) {
			refuse(c.passwords(), "would cross the network unencrypted; write https in the URL")
		}
	}
}

func (c Config) validatePasswords(scheme string, wrong report) {
	credentials := c.passwords()
	for _, f := range credentials[min(1, len(credentials)):] {
		wrong(f.field, "cannot be used together with %s; keep one of them", credentials[0].field)
	}
	switch {
	case c.PasswordFile != "" && c.Username == "":
		wrong("username", "is missing: whose password is in passwordFile? A token, which needs no user, belongs into tokenFile")
	case strings.HasPrefix(scheme, "http") && c.Username != "" && c.PasswordFile == "" && c.TokenFile == "":
		wrong("username", "is of no use without passwordFile or tokenFile")
	case strings.ContainsFunc(c.Username, sanitize.IsControl):
		wrong("username", "holds control characters")
	case scheme != "ssh" && strings.Contains(c.Username, ":"):
		wrong("username", "holds a colon, which HTTP basic authentication cannot carry") // RFC 7617, 2
	}
}

func (g GitHubApp) validate(wrong report) {
	if g.AppID <= 0 {
		wrong("githubApp.appID", "is missing: the number on the App's settings page")
	}
	if g.InstallationID <= 0 {
		wrong("githubApp.installationID", "is missing: the number at the end of the installation's URL")
	}
	if g.PrivateKeyFile == "" {
		wrong("githubApp.privateKeyFile", "is missing: the PEM file that GitHub handed out for the App")
	} else {
		validateName(namedFile{"githubApp.privateKeyFile", g.PrivateKeyFile}, wrong)
	}
	if why := g.wrongAPI(); why != "" {
		wrong("githubApp.apiURL", "%s", why)
	}
}

// wrongAPI says why tokens must not be asked for at this URL. It does not repeat it: somebody may have put a password there.
func (g GitHubApp) wrongAPI() string {
	u, err := url.Parse(g.api())
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http"):
		return "must be a URL like " + defaultAPI
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "must have no user, password, ? or # part"
	case u.Scheme == "http" && !IsLoopback(u.Host):
		return "would send a token over the network unencrypted; write https"
	}
	return ""
}

func (g GitHubApp) api() string { return strings.TrimRight(cmp.Or(g.APIURL, defaultAPI), "/") }

func validateName(f namedFile, wrong report) {
	if err := secretfile.Validate(f.name); err != nil {
		wrong(f.field, "%s", err)
	}
}

// IsLoopback reports that what is sent to a host, named with or without its port, does not leave this machine.
func IsLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return strings.EqualFold(name, "localhost") || net.ParseIP(name).IsLoopback()
}
