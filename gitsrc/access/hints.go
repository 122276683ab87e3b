package access

import (
	"strings"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// AuthFailureHint returns the known reasons why a server might reject the configured credentials, or an empty string if
// there are none. It is based on these sources:
//
//   - docs.gitlab.com, "Deploy tokens": deploy tokens require their own username; other tokens accept any username.
//   - support.atlassian.com/bitbucket-cloud, "Using access tokens" and "Using API tokens".
//   - systemd.exec(5), LoadCredential=: credentials are read when the service starts.
func (a *Access) AuthFailureHint() string {
	c := a.config
	var hints []string
	if hint := secretfile.WhitespaceHint(c.PasswordFile); hint != "" {
		hints = append(hints, hint)
	}
	if c.TokenFile != "" && c.Username == "" {
		hints = append(hints, "the token was sent with username "+defaultTokenUsername+": for a GitLab deploy token, "+
			"set source.auth.username to the username of the token; "+
			"for Bitbucket, set it to x-token-auth (access tokens) or x-bitbucket-api-token-auth (API tokens)")
	}
	for _, f := range append(c.credentialFields(), omitEmpty([]fileField{{"sshKeyFile", c.SSHKeyFile}})...) {
		if f.field != "githubApp" && secretfile.IsCredentialName(f.name) {
			hints = append(hints, secretfile.RotationHint(f.name))
		}
	}
	return strings.Join(hints, "; ")
}
