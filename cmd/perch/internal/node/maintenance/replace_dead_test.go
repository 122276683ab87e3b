package maintenance

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

const memberManifest = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: etcd, image: "registry.k8s.io/etcd:3.6.16-0", command: [etcd, "--listen-client-urls=http://127.0.0.1:2379"]}]
`

func (c *recordingConsole) PrintField(label, text string) { c.Reportf("%s: %s", label, text) }

// handlerTransport sends requests to a handler in the same process.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body == nil {
		request.Body = http.NoBody
	}
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, request)
	return recorder.Result(), nil
}

// startMembers runs the members n1 to n3, and returns the view of the first.
func startMembers(t *testing.T, members *fakes.Etcd) Cluster {
	t.Helper()
	manifest, err := render.Parse("etcd.yaml", []byte(memberManifest))
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, manifest.File), manifest.Data, 0o600); err != nil {
			t.Fatal(err)
		}
		kubelet := fakes.NewKubelet(dir)
		kubelet.CountStaticPods()
		members.Add(kubelet, manifest.File)
	}
	time.Sleep(time.Minute) // The Pods start.
	return Cluster{Etcd: etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.Connect(0)}), Member: manifest}
}

func TestCluster_RemovesOnlyADeadNode(t *testing.T) {
	for name, test := range map[string]struct {
		isMemberDown, isNodeDown bool
		wantError                string
	}{
		"a member that responds is refused": {isNodeDown: true, wantError: "the member n3 still responds"},
		"a Node that is ready is refused":   {isMemberDown: true, wantError: "Node n3 is still ready"},
		"a dead machine is accepted":        {isMemberDown: true, isNodeDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				members, nodes, console := &fakes.Etcd{}, fakes.NewCluster("n1", "n2", "n3"), &recordingConsole{}
				cluster := startMembers(t, members)
				cluster.Operator = operator.Operator{Console: console, IsDryRun: true}
				if test.isMemberDown {
					members.Partition(2, time.Hour)
				}
				if test.isNodeDown {
					nodes.Patch(fakes.NodesPath+"/n3", map[string]any{"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": "Unknown"}}}})
				}
				err := cluster.RemoveDeadNode(t.Context(), "n3", fleet.Config{Access: apiclient.Access{Transport: handlerTransport{nodes}}})
				if test.wantError != "" {
					gittest.AssertErrorContains(t, err, test.wantError)
				} else if err != nil || !strings.Contains(console.text, "Deletes: Node n3") {
					t.Errorf("got the error %v and the plan %q, want the deletion of n3", err, console.text)
				}
			})
		})
	}
}
