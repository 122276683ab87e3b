package config

import (
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/state"
)

// listAllowedPlainHTTP returns the unauthenticated URLs that this node may use. Without source.insecureHTTP, those are the
// ones that it already follows, because it would otherwise stop getting fixes.
func (c AgentConfiguration) listAllowedPlainHTTP(repository gitsrc.Config) []string {
	urls := lists.Map(repository.ListUnauthenticatedURLs(), func(u gitsrc.UnauthenticatedURL) string { return u.URL })
	if len(urls) == 0 || c.Source.InsecureHTTP {
		return urls
	}
	followed, _ := state.ListFollowedPlainHTTP(c.State.Dir, urls) // Each fetch reads the same files first, and reports the error.
	return followed
}

// ListUnauthenticatedURLs returns the URLs of the source that nothing authenticates. It reads the state directory.
func (c AgentConfiguration) ListUnauthenticatedURLs() []gitsrc.UnauthenticatedURL {
	return c.GitConfig("").ListUnauthenticatedURLs()
}
