package review

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const issuerReason = "would issue the tokens"

// newIssuingServer returns an API server with the given issuers, which are separated by spaces.
func newIssuingServer(issuers string) string {
	var flags []string
	for issuer := range strings.FieldsSeq(issuers) {
		flags = append(flags, "--service-account-issuer="+issuer)
	}
	return newPod("kube-apiserver", "v1.36.3", flags...)
}

func TestEngine_RefusesAnUnstagedIssuer(t *testing.T) {
	const (
		unlisted = "overlays: [{path: a, nodeSelector: {}}]"
		several  = unlisted + "\nnodes: [{name: cp-1}, {name: cp-2}]"
		want     = "--service-account-issuer=b first"
	)
	for name, c := range map[string]struct{ fleet, before, after, want string }{
		"an issuer is added first":              {several, "a", "b a", want},
		"an issuer is added last":               {several, "a", "a b", ""},
		"an earlier issuer moves to the top":    {several, "a b", "b a", ""},
		"the old issuer is dropped":             {several, "b a", "b", ""},
		"a single API server has no other":      {oneNode, "a", "b a", ""},
		"the issuer moves into a variable":      {several, "a", "$(ISSUER)", ""},
		"a variable may already be that issuer": {several, "a $(NEW)", "b a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			before := newTree(c.fleet, newIssuingServer(c.before))
			report := reviewFiles(t, Options{}, before, newTree(c.fleet, newIssuingServer(c.after)))
			expectFinding(t, report.Errors, "")
			expectFinding(t, filterFindings(report.Refusals, issuerReason), c.want)
			expectFinding(t, filterFindings(report.Warnings, issuerReason), "")
		})
	}

	t.Run("without listed nodes, the number of API servers is unknown", func(t *testing.T) {
		report := reviewFiles(t, Options{}, newTree(unlisted, newIssuingServer("a")), newTree(unlisted, newIssuingServer("b a")))
		expectFinding(t, report.Refusals, "")
		expectFinding(t, filterFindings(report.Warnings, issuerReason), "if the cluster has several API servers")
	})

	for name, c := range map[string]struct{ other, want string }{
		"another node has missed the first commit": {"a", want},
		"another node has the first commit":        {"a b", ""},
		"another node belongs to another cluster":  {"c", ""},
	} {
		t.Run(name, func(t *testing.T) {
			const fleet = "overlays: [{path: a, nodeNames: [cp-1]}, {path: b, nodeNames: [cp-2]}]\nnodes: [{name: cp-1}, {name: cp-2}]"
			newFleet := func(issuers string) fs.FS {
				tree := newTree(fleet, newIssuingServer(issuers)).(fstest.MapFS)
				tree["b/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [pod.yaml]\n")}
				tree["b/pod.yaml"] = &fstest.MapFile{Data: []byte(newIssuingServer(c.other))}
				return tree
			}
			report := reviewFiles(t, Options{}, newFleet("a b"), newFleet("b a"))
			expectFinding(t, report.Errors, "")
			expectFinding(t, filterFindings(report.Refusals, issuerReason), c.want)
			expectFinding(t, filterFindings(report.Warnings, issuerReason), "")
		})
	}

	for name, c := range map[string]struct{ trailer, want string }{
		"a barrier separates the two commits": {barrier, ""},
		"nodes may skip the first commit":     {"", want},
	} {
		t.Run(name, func(t *testing.T) {
			r := gittest.New(t)
			r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\n"+several)
			r.Write("a/kustomization.yaml", "resources: [pod.yaml]\n")
			commit := func(issuers, trailer string) {
				r.Write("a/pod.yaml", newIssuingServer(issuers))
				r.CommitAll("Use the issuers " + issuers + trailer)
			}
			commit("a", "")
			r.Git("checkout", "-q", "-b", "change")
			commit("a b", "")
			commit("b a", c.trailer)
			report, err := reviewSince(t, r.Dir, "main", Options{})
			if err != nil {
				t.Fatal(err)
			}
			expectFinding(t, report.Refusals, c.want)
		})
	}
}
