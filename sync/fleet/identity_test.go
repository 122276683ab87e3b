package fleet

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestConfig_IdentifiesCluster(t *testing.T) {
	log := logrus.New()
	log.SetOutput(io.Discard)
	follow := func(path string) Member {
		current := status.New(state.State{}, state.Holds{}, &state.LastSync{Time: noon, Desired: new(originOf(strings.Repeat("a", 40), "d1"))})
		published := New(Config{
			Access: apiclient.Access{Log: log},
			Path:   path,
		}, t.TempDir()).buildMetadata(current, nil)
		return parseMember(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: published["labels"], Annotations: published["annotations"]}})
	}
	withoutPath := Member{}
	for name, c := range map[string]struct {
		expected string
		members  []Member
		want     string
		isWrong  bool
	}{
		"the expected path":          {"a", []Member{follow("a"), withoutPath}, "path a", false},
		"another path":               {"b", []Member{follow("a"), withoutPath}, "path a", true},
		"the root instead of a path": {"a", []Member{follow("")}, "path .", true},
		"a path instead of the root": {".", []Member{follow("a")}, "path a", true},
		"nodes that are moving":      {"a", []Member{follow("a"), follow("")}, "path . and a", false},
		"only nodes without a path":  {"a", []Member{withoutPath}, "path unknown", false},
		"no expectation":             {"", []Member{follow("a")}, "path a", false},
	} {
		t.Run(name, func(t *testing.T) {
			identity, err := Config{ExpectedPath: c.expected}.identify(c.members)
			if identity.String() != c.want || errors.As(err, new(*WrongClusterError)) != c.isWrong {
				t.Errorf("identity = %q with the error %v, want %q", identity, err, c.want)
			}
		})
	}

	t.Run("a context selects the server", func(t *testing.T) {
		c := Config{Access: apiclient.Access{IsOperator: true, Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), Context: "b"}}
		const kubeconfig = `{current-context: a, contexts: [{name: a, context: {cluster: a}}, {name: b, context: {cluster: b}}],
  clusters: [{name: a, cluster: {server: "https://a.example.com"}}, {name: b, cluster: {server: "https://b.example.com"}}]}`
		if err := os.WriteFile(c.Kubeconfig, []byte(kubeconfig), 0o600); err != nil {
			t.Fatal(err)
		}
		if identity, _ := c.identify(nil); identity.String() != "path unknown, context b, https://b.example.com" {
			t.Errorf("identity = %q", identity)
		}
		if client, err := newAPIClient(c, quick.request); err != nil || client.Server() != "https://b.example.com" {
			t.Errorf("the client does not use the context: %v", err)
		}
		c.Context = "c"
		if _, err := newAPIClient(c, quick.request); err == nil || !strings.Contains(err.Error(), `context "c" does not exist`) {
			t.Errorf("error = %v", err)
		}
	})
}
