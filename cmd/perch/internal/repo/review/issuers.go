package review

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// warnAboutUnstagedIssuer warns if an API server would start to issue tokens that another one rejects until it has
// changed too. The first --service-account-issuer issues the tokens, and only the listed ones are accepted
// (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go). Unlike with keys, the nodes do not wait for each other.
//
// A new audience needs no such care, because a token names all audiences by default, and one match is enough
// (k8s.io/kubernetes/pkg/serviceaccount/jwt.go).
func (c *comparison) warnAboutUnstagedIssuer(t transition) {
	old := listIssuers(t.before)
	next := listIssuers(t.after)
	if len(old) == 0 || len(next) == 0 || old[0] == next[0] || !controlplane.IsResolved(next[0]) {
		return
	}
	rejectsNewTokens := func(other Result) bool {
		accepted := listIssuers(other.Manifests)
		mayAccept := func(issuer string) bool { return issuer == next[0] || !controlplane.IsResolved(issuer) }
		// A server that already rejects the old tokens belongs to another cluster.
		return slices.Contains(accepted, old[0]) && !slices.ContainsFunc(accepted, mayAccept)
	}
	if slices.ContainsFunc(c.before.listValidResults(), rejectsNewTokens) {
		c.hopWarnings.addFor(t.Target, Finding{Message: "--service-account-issuer=" + next[0] + " comes first and would issue the tokens, " +
			"which every API server that does not list it yet would reject; " +
			"add it last on all API servers, and move it to the top in a second commit that is a barrier"})
	}
}

// listIssuers returns the token issuers of the API server among some manifests, or nil if its flags are not all known.
func listIssuers(set render.Manifests) []string {
	_, server, _ := controlplane.FindAmong(withoutStandIns(set).ListPods(), controlplane.APIServer)
	if server.IncompleteReason != "" {
		return nil
	}
	return server.Values("service-account-issuer")
}
