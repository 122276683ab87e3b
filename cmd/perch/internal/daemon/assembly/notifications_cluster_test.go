package assembly

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestNode_NamesItsClusterInNotifications(t *testing.T) {
	for name, test := range map[string]struct{ path, fields, want string }{
		"JSON without a name":      {".", "format: json", `"kind":"Notification","node":"cp-1"`},
		"JSON with the default":    {"./clusters/eu/", "format: json", `"cluster":"clusters/eu","node":"cp-1"`},
		"JSON with a name":         {"clusters/eu", "cluster: production", `"cluster":"production","node":"cp-1"`},
		"Slack without a name":     {".", "format: slack", "*Degraded*: node cp-1 has not"},
		"Slack with the default":   {"clusters/eu", "format: slack", "node cp-1 of cluster clusters/eu has not"},
		"Slack with a name":        {".", "format: slack, cluster: production", "node cp-1 of cluster production has not"},
		"a name mentions no users": {"<!here>", "format: slack", "of cluster &lt;!here&gt; has not"},
	} {
		t.Run(name, func(t *testing.T) {
			bodies := make(chan string, 10)
			server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				data, _ := io.ReadAll(r.Body)
				bodies <- string(data)
			}))
			defer server.Close()
			dir := t.TempDir()
			file := filepath.Join(dir, "perch.yaml")
			text := "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\nnode: {name: cp-1}\nstate: {dir: " + dir + "}\n" +
				"kubelet: {staticPodPath: /etc/kubernetes/manifests, healthz: \"http://127.0.0.1:10248/healthz\"}\n" +
				`source: {url: "https://git.example.com/fleet.git", path: "` + test.path + "\"}\n" +
				`notifications: [{url: "` + server.URL + `", ` + test.fields + "}]\n"
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			c, err := config.Load(file)
			if err != nil {
				t.Fatal(err)
			}

			report, stop := unassembledNode(c, logrus.New()).startNotifier(t.Context(), status.Node{}, func(string) {})
			defer stop()
			report(status.Node{LastSync: &state.LastSync{Outcome: "Degraded", Error: "it crashes", Time: time.Now()}})
			select {
			case body := <-bodies:
				if !strings.Contains(body, test.want) {
					t.Errorf("the body lacks %s:\n%s", test.want, body)
				}
			case <-time.After(time.Minute):
				t.Fatal("no notification has arrived")
			}
		})
	}
}
