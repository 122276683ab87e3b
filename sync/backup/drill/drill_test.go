package drill

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// storedData is an etcd with fixed content, or one that answers each request with err.
type storedData struct {
	etcdserverpb.UnimplementedKVServer
	values map[string]string
	err    error
}

func (s *storedData) Range(context.Context, *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	response := &etcdserverpb.RangeResponse{}
	for key, value := range s.values {
		response.Kvs = append(response.Kvs, &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value)})
	}
	return response, s.err
}

// serve listens on the socket of a temporary etcd in dir.
func (s *storedData) serve(t *testing.T, dir string) {
	listener, err := net.Listen("unix", filepath.Join(dir, clientSocket))
	if err != nil {
		t.Error(err)
		return
	}
	server := grpc.NewServer()
	etcdserverpb.RegisterKVServer(server, s)
	go server.Serve(listener) //nolint:errcheck // Stop ends it.
	t.Cleanup(server.Stop)
}

// scriptedNode is a node on which the restore succeeds, and no server exits. Its free port leads to a server that plays both
// the temporary API server and the gateway of its etcd.
type scriptedNode struct {
	temppod.LocalHost
	server *httptest.Server
	// volumesDir has the certificate that the temporary etcd must serve.
	volumesDir string
}

func (*scriptedNode) ObserveStart(context.Context, render.Manifest, string) kubelet.StartProgress {
	return kubelet.StartProgress{}
}

func (*scriptedNode) CheckReachable(context.Context, render.Manifests) error { return nil }
func (*scriptedNode) CountPods(context.Context) (int, error)                 { return 4, nil }
func (*scriptedNode) CheckCanStart(context.Context, render.Manifest) error   { return nil }
func (*scriptedNode) KillContainers(context.Context, render.Manifest) error  { return nil }
func (*scriptedNode) AvailableMemory() (uint64, error)                       { return 1 << 30, nil }
func (n *scriptedNode) FreePort() (int, error) {
	return n.server.Listener.Addr().(*net.TCPAddr).Port, nil
}

func (*scriptedNode) ExitedContainers(context.Context, render.Manifest) (map[string]kubelet.Exit, error) {
	return map[string]kubelet.Exit{restoreContainer: {}}, nil
}

func (*scriptedNode) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if strings.HasSuffix(request.URL.Path, "/secrets") {
		w.WriteHeader(http.StatusForbidden)
	}
	_, _ = io.WriteString(w, "{}")
}

func (n *scriptedNode) loadCertificate(*tls.ClientHelloInfo) (*tls.Config, error) {
	files, _ := filepath.Glob(filepath.Join(n.volumesDir, "*", "etcd.crt")) // The pattern is valid.
	if len(files) != 1 {
		return nil, errors.New("the temporary etcd has no certificate")
	}
	pair, err := tls.LoadX509KeyPair(files[0], filepath.Join(filepath.Dir(files[0]), "etcd.key"))
	return &tls.Config{Certificates: []tls.Certificate{pair}}, err
}

func newRunner(t *testing.T) *Runner {
	node := &scriptedNode{volumesDir: filepath.Join(t.TempDir(), "volumes")}
	node.server = httptest.NewUnstartedServer(node)
	node.server.TLS = &tls.Config{GetConfigForClient: node.loadCertificate}
	node.server.StartTLS()
	t.Cleanup(node.server.Close)
	log := logrus.New()
	log.SetOutput(io.Discard)
	return &Runner{Runner: temppod.Runner{
		Dir: manifestdir.New(t.TempDir()), Node: node, Host: node, Log: log, MaxPods: 110,
		RealVolumes: volumes.New(t.TempDir()), VolumesDir: node.volumesDir, Heartbeat: func() {},
	}, HasStarted: func(context.Context, render.Manifest) bool { return true }}
}

const drillServerYAML = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.37.2
    command: [kube-apiserver, --encryption-provider-config=/files/encryption.yaml]
    volumeMounts: [{name: files, mountPath: /files}, {name: kms, mountPath: /kms}]
  - {name: kms, image: kms, volumeMounts: [{name: kms, mountPath: /kms}]}
  volumes: [{name: files, hostPath: {path: "FILES"}}, {name: kms, emptyDir: {}}]
`

const drillEncryptionYAML = `resources:
- resources: [secrets, leases]
  providers:
  - aesgcm: {keys: [{name: one, secret: a}]}
  - kms: {apiVersion: v2, name: sidecar, endpoint: "unix:///kms/socket"}
  - kms: {apiVersion: v2, name: host, endpoint: "unix:///files/socket"}
- resources: [widgets.example.com]
  providers: [{aesgcm: {keys: [{name: one, secret: b}, {name: two, secret: c}]}}]
`

func TestRunner_PassesOnlyADrillThatHasTestedEveryKey(t *testing.T) {
	const secret, lease, widget = "secrets/default/a", "leases/default/a", "example.com/widgets/a"
	const one, two = "aesgcm:v1:one", "aesgcm:v1:two"
	for name, test := range map[string]struct {
		// keys maps the paths of objects to their keys.
		keys                   map[string]string
		err                    error
		hasNoServer, isStandIn bool
		backupSecret           string
		verdict                temppod.Verdict
		message                string
	}{
		"a key of Secrets":              {keys: map[string]string{secret: one, lease: one}, verdict: temppod.Passed, message: "each encryption key (1)"},
		"a stand-in reads the data":     {keys: map[string]string{secret: one}, isStandIn: true, verdict: temppod.Passed, message: "each encryption key (1)"},
		"a key of other resources":      {keys: map[string]string{secret: one, widget: two}, verdict: temppod.Inconclusive, message: "key two, which was not tested"},
		"another key of the same name":  {keys: map[string]string{secret: one, widget: one}, verdict: temppod.Inconclusive, message: "widgets.example.com that need"},
		"a plugin on the host":          {keys: map[string]string{secret: "kms:v2:host"}, verdict: temppod.Passed},
		"a plugin in a sidecar":         {keys: map[string]string{secret: "kms:v2:sidecar"}, verdict: temppod.Inconclusive, message: "its plugin is a sidecar"},
		"the backup has another secret": {keys: map[string]string{secret: one}, backupSecret: "x", verdict: temppod.Failed, message: "another secret under that name"},
		"plaintext without a server":    {hasNoServer: true, verdict: temppod.Passed},
		"encrypted data without one":    {keys: map[string]string{secret: one}, hasNoServer: true, verdict: temppod.Inconclusive, message: "no API server to test the aesgcm key one"},
		"etcd has authentication on":    {err: rpctypes.ErrGRPCUserEmpty, verdict: temppod.Inconclusive, message: "its authentication is enabled"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, err := os.MkdirTemp("", "drill") // The path of a socket is limited to 107 bytes.
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			data := &storedData{values: map[string]string{"/registry/minions/cp-1": "node"}, err: test.err}
			for path, key := range test.keys {
				data.values["/registry/"+path] = controlplane.EncryptedPrefix + key + ":data"
			}
			data.serve(t, dir)
			r := newRunner(t)
			files := t.TempDir()
			if err := os.WriteFile(filepath.Join(files, "encryption.yaml"), []byte(drillEncryptionYAML), 0o600); err != nil {
				t.Fatal(err)
			}
			member, memberErr := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: 'etcd:3.7.3', command: [etcd]}]}"))
			server, serverErr := render.Parse("kube-apiserver.yaml", []byte(strings.ReplaceAll(drillServerYAML, "FILES", files)))
			config, configErr := controlplane.ParseEncryptionConfig([]byte(strings.Replace(drillEncryptionYAML, "secret: a", "secret: a"+test.backupSecret, 1)))
			if err := errors.Join(memberErr, serverErr, configErr); err != nil {
				t.Fatal(err)
			}
			drill := Request{Dir: dir, Member: member, Installed: render.Manifests{member}, BackupKeys: keyring.FromEncryptionConfig(config)}
			if test.isStandIn {
				drill.StandIns = render.Manifests{server}
			} else if !test.hasNoServer {
				drill.Installed = append(drill.Installed, server)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			result := r.Run(ctx, drill)
			if want := test.hasNoServer && test.verdict == temppod.Inconclusive; result.LacksOnlyServer != want {
				t.Errorf("LacksOnlyServer = %t, want %t", result.LacksOnlyServer, want)
			}
			if result.Verdict != test.verdict || !strings.Contains(result.Message, test.message) {
				t.Errorf("result = %+v, want %s with %q", result, test.verdict, test.message)
			}
		})
	}
}

func TestRunner_CachesTheDatabaseOnlyIfMemoryIsPlentiful(t *testing.T) {
	for databaseMiB, wantMiB := range map[int64]int64{200: 506, 400: 356} { // The node has 1,024 MiB.
		if got := newRunner(t).chooseMemoryLimit(databaseMiB<<20) >> 20; got != wantMiB {
			t.Errorf("a database of %d MiB gets %d MiB, want %d", databaseMiB, got, wantMiB)
		}
	}
}
