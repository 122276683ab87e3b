package guard

import (
	"reflect"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// serverWithIssuers takes issuers that are separated by spaces.
func serverWithIssuers(t *testing.T, issuers string) render.Manifests {
	t.Helper()
	flags := lists.Map(strings.Fields(issuers), func(issuer string) string { return "--service-account-issuer=" + issuer })
	return apiServerWithFlags(t, strings.Join(flags, " "))
}

func TestCheckFirstIssuer_NeedsEveryServerToListIt(t *testing.T) {
	const unknown = ""
	for name, c := range map[string]struct {
		before, after string
		others        []string
		want          *Rule
	}{
		"an issuer is added first":                    {"a", "b a", []string{"a"}, FirstTokenIssuer},
		"the other server is unknown":                 {"a", "b a", []string{unknown}, FirstTokenIssuer},
		"another server has missed the first commit":  {"a b", "b a", []string{"a", "a b"}, FirstTokenIssuer},
		"every server has the first commit":           {"a b", "b a", []string{"a b", unknown}, nil},
		"only this server has missed it":              {"a", "b a", []string{"a b"}, nil},
		"two servers are behind one that has changed": {"a", "b a", []string{"a", "b a"}, nil},
		"there is no other server":                    {"a", "b a", nil, nil},
		"the other server is in another cluster":      {"a", "b a", []string{"c"}, nil},
		"a variable may be that issuer":               {"a", "b a", []string{"a $(NEW)"}, nil},
		"the new issuer is a variable":                {"a", "$(NEW) a", []string{"a"}, nil},
		"an issuer is added last":                     {"a", "a b", []string{"a"}, nil},
		"TokenIssuer judges a replacement":            {"a", "b", []string{"a"}, nil},
		"the server had no issuer":                    {"", "b a", []string{"a"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{Before: serverWithIssuers(t, c.before), After: serverWithIssuers(t, c.after)}
			expectRules(t, CheckFirstIssuer(change, func() [][]string { return lists.Map(c.others, strings.Fields) }), c.want)
		})
	}
}

func TestListPublishedIssuers_CountsEveryAPIServer(t *testing.T) {
	running := Versions{APIServer: "1.37"}
	got := ListPublishedIssuers([]ClusterNode{
		{Name: "current", IsInGroup: true, Published: &NodeVersions{Running: running, Issuers: []string{"a"}}},
		{Name: "given up", Published: &NodeVersions{Running: running, Issuers: []string{"outdated"}}},
		{Name: "earlier release", IsInGroup: true, Published: &NodeVersions{Running: running}},
		{Name: "no agent", IsControlPlane: true},
		{Name: "former control plane", IsInGroup: true, Published: &NodeVersions{Highest: "1.37"}},
		{Name: "worker", IsInGroup: true},
	})
	if want := [][]string{{"a"}, nil, nil, nil}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
