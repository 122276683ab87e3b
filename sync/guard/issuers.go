package guard

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// CheckFirstIssuer objects if an API server would start to issue tokens that another one rejects until it has changed too. The
// first --service-account-issuer issues the tokens, and only the listed ones are accepted
// (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go). A new audience needs no such care, because a token names all
// audiences by default, and one match is enough (k8s.io/kubernetes/pkg/serviceaccount/jwt.go).
//
// listOthers returns the issuers of each other API server, or nil for a server that is assumed to have those of this node. It
// is called only if the first issuer changes.
func CheckFirstIssuer(c Change, listOthers func() [][]string) []Objection {
	next := ListIssuers(c.After)
	return c.selectIntroduced(func(before render.Manifests) []Objection {
		old := ListIssuers(before)
		// TokenIssuer objects if the old issuer is dropped, and its override must remain sufficient.
		if len(old) == 0 || slices.Index(next, old[0]) < 1 || !controlplane.IsResolved(next[0]) {
			return nil
		}
		if !rejectsNewTokens(listOthers(), old, next[0]) {
			return nil
		}
		const reason = "this issuer would issue the tokens, which every API server that does not list it yet would reject; " +
			"add it last on all API servers, and move it to the top in a second commit that is a barrier"
		pod := findInstances(withoutStandIns(c.After), apiServer)[0].name
		return []Objection{FirstTokenIssuer.Object(reason, pod, next[0]).attribute(pod, harm{component: apiServer})}
	})
}

// rejectsNewTokens reports whether another API server accepts the tokens of a node, but not those of its next issuer.
func rejectsNewTokens(others [][]string, old []string, issuer string) (isRejected bool) {
	mayMatch := func(accepted string) bool { return accepted == issuer || !controlplane.IsResolved(accepted) }
	for _, issuers := range others {
		if len(issuers) == 0 {
			issuers = old
		}
		if issuers[0] == issuer { // Such tokens exist already, so a node that is behind must be able to follow.
			return false
		}
		// A server that already rejects the old tokens belongs to another cluster.
		if slices.Contains(issuers, old[0]) && !slices.ContainsFunc(issuers, mayMatch) {
			isRejected = true
		}
	}
	return isRejected
}

// ListIssuers returns the token issuers of the API server among some manifests, or nil if its flags are not all known.
func ListIssuers(set render.Manifests) []string {
	_, server, _ := controlplane.FindAmong(withoutStandIns(set).ListPods(), apiServer)
	if server.IncompleteReason != "" {
		return nil
	}
	return server.Values(issuerFlag)
}

// ListPublishedIssuers returns the issuers of the API servers among other nodes, as CheckFirstIssuer takes them.
func ListPublishedIssuers(nodes []ClusterNode) (issuers [][]string) {
	for _, node := range nodes {
		switch published := node.Published; {
		case node.isDependable() && len(published.Issuers) > 0:
			issuers = append(issuers, published.Issuers)
		case published == nil && node.IsControlPlane, published != nil && published.Running.APIServer != "":
			issuers = append(issuers, nil)
		}
	}
	return issuers
}
