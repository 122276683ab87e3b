package rehearsal

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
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

func (s *storedData) Put(context.Context, *etcdserverpb.PutRequest) (*etcdserverpb.PutResponse, error) {
	return &etcdserverpb.PutResponse{}, nil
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

// drillHost starts the etcd of a drill's API server when that is given its port.
type drillHost struct {
	*scriptedCluster
	onStart func()
}

func (h drillHost) FreePort() (int, error) {
	h.onStart()
	return h.scriptedCluster.FreePort()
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

func TestRehearser_PassesOnlyADrillThatHasTestedEveryKey(t *testing.T) {
	const secret, lease, widget = "secrets/default/a", "leases/default/a", "example.com/widgets/a"
	const one, two = "aesgcm:v1:one", "aesgcm:v1:two"
	for name, test := range map[string]struct {
		// keys maps the paths of objects to their keys.
		keys                   map[string]string
		err                    error
		hasNoServer, isStandIn bool
		backupSecret           string
		verdict                Verdict
		message                string
	}{
		"a key of Secrets":              {keys: map[string]string{secret: one, lease: one}, verdict: Passed, message: "each encryption key (1)"},
		"a stand-in reads the data":     {keys: map[string]string{secret: one}, isStandIn: true, verdict: Passed, message: "each encryption key (1)"},
		"a key of other resources":      {keys: map[string]string{secret: one, widget: two}, verdict: Inconclusive, message: "key two, which was not tested"},
		"another key of the same name":  {keys: map[string]string{secret: one, widget: one}, verdict: Inconclusive, message: "widgets.example.com that need"},
		"a plugin on the host":          {keys: map[string]string{secret: "kms:v2:host"}, verdict: Passed},
		"a plugin in a sidecar":         {keys: map[string]string{secret: "kms:v2:sidecar"}, verdict: Inconclusive, message: "its plugin is a sidecar"},
		"the backup has another secret": {keys: map[string]string{secret: one}, backupSecret: "x", verdict: Failed, message: "another secret under that name"},
		"plaintext without a server":    {hasNoServer: true, verdict: Passed},
		"encrypted data without one":    {keys: map[string]string{secret: one}, hasNoServer: true, verdict: Inconclusive, message: "no API server to test the aesgcm key one"},
		"etcd has authentication on":    {err: rpctypes.ErrGRPCUserEmpty, verdict: Inconclusive, message: "its authentication is enabled"},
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
			r, c := newScriptedCluster(t)
			c.running = []string{controlplane.Etcd}
			r.Host = drillHost{c, func() { data.serve(t, filepath.Join(dir, "sample")) }}
			if err := os.WriteFile(filepath.Join(c.files, "encryption.yaml"), []byte(drillEncryptionYAML), 0o600); err != nil {
				t.Fatal(err)
			}
			member, memberErr := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: 'etcd:3.7.3', command: [etcd]}]}"))
			server, serverErr := render.Parse("kube-apiserver.yaml", []byte(strings.ReplaceAll(drillServerYAML, "FILES", c.files)))
			config, configErr := controlplane.ParseEncryptionConfig([]byte(strings.Replace(drillEncryptionYAML, "secret: a", "secret: a"+test.backupSecret, 1)))
			if err := errors.Join(memberErr, serverErr, configErr); err != nil {
				t.Fatal(err)
			}
			drill := Drill{Dir: dir, Member: member, Installed: render.Manifests{member}, BackupKeys: keyring.FromEncryptionConfig(config)}
			if test.isStandIn {
				drill.StandIns = render.Manifests{server}
			} else if !test.hasNoServer {
				drill.Installed = append(drill.Installed, server)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if result := r.RunDrill(ctx, drill); result.Verdict != test.verdict || !strings.Contains(result.Message, test.message) {
				t.Errorf("result = %+v, want %s with %q", result, test.verdict, test.message)
			}
		})
	}
}
