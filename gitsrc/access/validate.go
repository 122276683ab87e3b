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

// Validate returns all problems that can be detected without opening a file: fields that conflict with each other, or
// with the scheme (http, https, ssh or local) and host of the URL. The host may include a port. For any other scheme,
// only the fields are checked. Field paths are relative to source.auth, for example "githubApp.appID".
func (c Config) Validate(scheme, host string) (problems strictyaml.Problems) {
	report := problems.Add
	c.validateScheme(scheme, host, report)
	c.validateCredentials(scheme, report)
	if c.ClientKeyFile != "" && c.ClientCertificateFile == "" {
		report("clientKeyFile", "requires clientCertificateFile")
	}
	if c.SSHPassphraseFile != "" && c.SSHKeyFile == "" {
		report("sshPassphraseFile", "requires sshKeyFile")
	}
	if c.GitHubApp != nil {
		c.GitHubApp.validate(report)
	}
	for _, f := range slices.Concat(c.credentialFields(), c.tlsFields(), c.sshFields()) {
		if f.field != "githubApp" {
			validateFileName(f, report)
		}
	}
	return problems
}

type reportFunc func(field, format string, args ...any)

func (c Config) validateScheme(scheme, host string, report reportFunc) {
	forbid := func(files []fileField, message string) {
		for _, f := range files {
			report(f.field, "%s", message)
		}
	}
	switch scheme {
	case "local":
		forbid(slices.Concat(c.credentialFields(), c.tlsFields(), c.sshFields()), "must not be set for a local repository")
		if c.Username != "" {
			report("username", "must not be set for a local repository")
		}
	case "ssh":
		forbid(append(c.credentialFields(), c.tlsFields()...), "must not be set for an ssh URL; use sshKeyFile instead")
	case "https":
		forbid(c.sshFields(), "must not be set for an https URL; it applies only to ssh")
	case "http":
		forbid(c.sshFields(), "must not be set for an http URL; it applies only to ssh")
		forbid(c.tlsFields(), "must not be set for an http URL; it applies only to https")
		if !IsLoopback(host) {
			forbid(c.credentialFields(), "would be sent unencrypted; use an https URL")
		}
	}
}

func (c Config) validateCredentials(scheme string, report reportFunc) {
	credentials := c.credentialFields()
	for _, f := range credentials[min(1, len(credentials)):] {
		report(f.field, "cannot be used together with %s; set only one of them", credentials[0].field)
	}
	hasSecret := c.PasswordFile != "" || c.TokenFile != ""
	switch {
	case c.PasswordFile != "" && c.Username == "":
		report("username", "is required with passwordFile; to use a token without a username, set tokenFile instead")
	case strings.HasPrefix(scheme, "http") && c.Username != "" && !hasSecret:
		report("username", "requires passwordFile or tokenFile")
	case strings.ContainsFunc(c.Username, sanitize.IsControl):
		report("username", "must not contain control characters")
	case scheme != "ssh" && strings.Contains(c.Username, ":"):
		// See RFC 7617, section 2.
		report("username", "must not contain a colon, which HTTP basic authentication does not allow")
	}
}

func (g GitHubApp) validate(report reportFunc) {
	if g.AppID <= 0 {
		report("githubApp.appID", "is required; it is shown on the App's settings page")
	}
	if g.InstallationID <= 0 {
		report("githubApp.installationID", "is required; it is the number at the end of the installation URL")
	}
	if g.PrivateKeyFile == "" {
		report("githubApp.privateKeyFile", "is required; it is the PEM file that GitHub generated for the App")
	} else {
		validateFileName(fileField{"githubApp.privateKeyFile", g.PrivateKeyFile}, report)
	}
	if message := g.describeAPIURLProblem(); message != "" {
		report("githubApp.apiURL", "%s", message)
	}
}

// describeAPIURLProblem returns the reason why the API URL is invalid, or an empty string if it is valid. The result
// omits the URL, which may contain a password.
func (g GitHubApp) describeAPIURLProblem() string {
	u, err := url.Parse(g.baseURL())
	isHTTPURL := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	switch {
	case !isHTTPURL || u.Hostname() == "":
		return "must be a URL such as " + defaultGitHubAPIURL
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "must not contain a username, password, query or fragment"
	case u.Scheme == "http" && !IsLoopback(u.Host):
		return "would send the token unencrypted; use an https URL"
	}
	return ""
}

func (g GitHubApp) baseURL() string {
	return strings.TrimRight(cmp.Or(g.APIURL, defaultGitHubAPIURL), "/")
}

func validateFileName(f fileField, report reportFunc) {
	if err := secretfile.Validate(f.name); err != nil {
		report(f.field, "%s", err)
	}
}

// IsLoopback reports whether host, which may include a port, is localhost or a loopback address.
func IsLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return strings.EqualFold(name, "localhost") || net.ParseIP(name).IsLoopback()
}
