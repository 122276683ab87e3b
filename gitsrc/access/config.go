package access

import "slices"

// Config configures authentication for a repository. It corresponds to source.auth in the agent configuration. Each
// file is given as an absolute path or as a bare name, which is resolved in $CREDENTIALS_DIRECTORY (see LoadCredential=
// in systemd).
type Config struct {
	// Username is the username for HTTP basic authentication. It is required with PasswordFile and defaults to
	// "x-access-token" with TokenFile; see AuthFailureHint for hosts that require another value. For SSH, it is the
	// login name if the URL has none, and defaults to "git".
	Username string `json:"username,omitempty"`
	// PasswordFile contains the password for Username.
	PasswordFile string `json:"passwordFile,omitempty"`
	// TokenFile contains a token that is sent as the password, as supported by GitHub, GitLab, Gitea, Forgejo, Azure
	// DevOps and Bitbucket.
	TokenFile string `json:"tokenFile,omitempty"`
	// BearerTokenFile contains a token that is sent in an "Authorization: Bearer" header.
	BearerTokenFile string `json:"bearerTokenFile,omitempty"`
	// GitHubApp authenticates with installation tokens that expire after an hour, instead of a static token.
	GitHubApp *GitHubApp `json:"githubApp,omitempty"`

	// CAFile contains PEM-encoded CA certificates that replace the system roots.
	CAFile string `json:"caFile,omitempty"`
	// ClientCertificateFile contains a client certificate that is presented only to the repository host. If
	// ClientKeyFile is empty, it must also contain the key.
	ClientCertificateFile string `json:"clientCertificateFile,omitempty"`
	ClientKeyFile         string `json:"clientKeyFile,omitempty"`

	// SSHKeyFile contains a private key in OpenSSH or PEM format. If it is empty, the SSH agent at $SSH_AUTH_SOCK is
	// used.
	SSHKeyFile        string `json:"sshKeyFile,omitempty"`
	SSHPassphraseFile string `json:"sshPassphraseFile,omitempty"`
	// KnownHostsFile contains the trusted host keys. If it is empty, /etc/perch/known_hosts and
	// /etc/ssh/ssh_known_hosts are used.
	KnownHostsFile string `json:"knownHostsFile,omitempty"`
}

// GitHubApp identifies a GitHub App installation that has read access to the repository contents.
type GitHubApp struct {
	AppID          int64 `json:"appID,omitempty"`
	InstallationID int64 `json:"installationID,omitempty"`
	// PrivateKeyFile contains the PEM-encoded private key issued by GitHub.
	PrivateKeyFile string `json:"privateKeyFile,omitempty"`
	// APIURL defaults to https://api.github.com. For GitHub Enterprise Server, use https://HOST/api/v3.
	APIURL string `json:"apiURL,omitempty"`
}

// defaultGitHubAPIURL is the base URL of the public GitHub API.
const defaultGitHubAPIURL = "https://api.github.com"

// fileField pairs the name of a configuration field with the file that it references.
type fileField struct{ field, name string }

func (c Config) credentialFields() []fileField {
	files := []fileField{
		{"passwordFile", c.PasswordFile},
		{"tokenFile", c.TokenFile},
		{"bearerTokenFile", c.BearerTokenFile},
	}
	if c.GitHubApp != nil {
		files = append(files, fileField{"githubApp", "set"})
	}
	return omitEmpty(files)
}

func (c Config) tlsFields() []fileField {
	return omitEmpty([]fileField{
		{"caFile", c.CAFile},
		{"clientCertificateFile", c.ClientCertificateFile},
		{"clientKeyFile", c.ClientKeyFile},
	})
}

func (c Config) sshFields() []fileField {
	return omitEmpty([]fileField{
		{"sshKeyFile", c.SSHKeyFile},
		{"sshPassphraseFile", c.SSHPassphraseFile},
		{"knownHostsFile", c.KnownHostsFile},
	})
}

// omitEmpty removes the fields that are not set.
func omitEmpty(files []fileField) []fileField {
	return slices.DeleteFunc(files, func(f fileField) bool { return f.name == "" })
}
