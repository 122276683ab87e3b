//go:build e2e

// Package backup tests the backups of the real perch against a real etcd and a real S3 server, without a kubelet.
package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/minio"
	"github.com/perch-gitops/perch/test/framework/node"
)

// rig is an etcd process, a manifest that describes it, and an agent configuration.
type rig struct {
	testing.TB
	perch, components, dir string
	endpoint               string
	conn                   *grpc.ClientConn
	recipient              string
	// replaceEtcd restarts etcd without its data.
	replaceEtcd func()
}

const manifest = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - {name: etcd, image: "registry.k8s.io/etcd:3.7.3-0", command: %s}
`

// newRig starts etcd with additional flags, in which $ENDPOINT stands for its client address.
func newRig(t testing.TB, etcdFlags ...string) *rig {
	t.Helper()
	r := &rig{TB: t, dir: t.TempDir()}
	var errs [3]error
	var client, peer int
	r.perch = agenttest.Perch()
	r.components, errs[0] = built.Components()
	client, errs[1] = node.FreePort()
	peer, errs[2] = node.FreePort()
	r.check(errors.Join(errs[:]...))
	r.endpoint = fmt.Sprintf("127.0.0.1:%d", client)
	peerURL := fmt.Sprintf("http://127.0.0.1:%d", peer)
	flags := append([]string{"--name=cp-1", "--data-dir=" + r.path("data"), "--listen-client-urls=http://" + r.endpoint, "--advertise-client-urls=http://" + r.endpoint,
		"--listen-peer-urls=" + peerURL, "--initial-advertise-peer-urls=" + peerURL, "--initial-cluster=cp-1=" + peerURL}, etcdFlags...)
	for i := range flags {
		flags[i] = strings.ReplaceAll(flags[i], "$ENDPOINT", r.endpoint)
	}
	etcd := exec.CommandContext(t.Context(), filepath.Join(r.components, "etcd-3.7", "etcd"), flags...)
	process := agenttest.Start(t, etcd)
	r.replaceEtcd = func() {
		process.Stop(syscall.SIGKILL)
		r.check(os.RemoveAll(r.path("data")))
		agenttest.Start(t, exec.CommandContext(t.Context(), etcd.Path, flags...)) //nolint:gosec // The test chooses the flags.
		r.until("etcd serves again", func() bool { return r.put("/registry/ready", nil) == nil })
	}

	command, err := json.Marshal(append([]string{"etcd"}, flags...))
	r.check(err)
	r.write("manifests/etcd.yaml", fmt.Sprintf(manifest, command))
	r.write("kubelet.yaml", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodPath: manifests\nevictionHard: {nodefs.available: 0%}\n")
	r.write("access-key-id", minio.AccessKeyID+"\n")
	r.write("secret-access-key", minio.SecretKey+"\r\n")
	r.runTool("age-keygen", "-o", r.path("key.txt"))
	r.recipient = strings.TrimSpace(r.runTool("age-keygen", "-y", r.path("key.txt")))
	r.configure("")

	r.conn, err = grpc.NewClient(r.endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	r.check(err)
	t.Cleanup(func() { _ = r.conn.Close() })
	r.until("etcd serves", func() bool { return r.put("/registry/ready", nil) == nil })
	return r
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) path(name string) string { return filepath.Join(r.dir, name) }

func (r *rig) write(name, text string) {
	r.Helper()
	r.check(os.MkdirAll(filepath.Dir(r.path(name)), 0o700))
	r.check(os.WriteFile(r.path(name), []byte(text), 0o600))
}

// configure writes the agent configuration with the given fields in its section "backup". No kubelet or runtime listens at
// its addresses, and its repository is empty.
func (r *rig) configure(backup string) {
	r.Helper()
	port, err := node.FreePort()
	r.check(err)
	r.write("perch.yaml", fmt.Sprintf(agenttest.Header+`source: {url: "http://127.0.0.1:%[1]d/fleet.git", schedule: "@every 1h"}
node: {name: cp-1}
kubelet: {config: %[2]s/kubelet.yaml, flags: [], rootDir: %[2]s, healthz: "http://127.0.0.1:%[1]d/healthz", restart: []}
runtime: {endpoint: "unix://%[2]s/runtime.sock"}
health: {rehearse: false}
state: {dir: %[2]s/state, volumes: %[2]s/volumes}
backup: {recipients: [%[3]s], %[4]s}
`, port, r.dir, r.recipient, backup))
}

// s3 returns a destination in the bucket of a server.
func (r *rig) s3(address, prefix string) string {
	return fmt.Sprintf(`{s3: {url: "http://%s/%s/%s", accessKeyIDFile: %s, secretAccessKeyFile: %s}}`,
		address, minio.Bucket, prefix, r.path("access-key-id"), r.path("secret-access-key"))
}

func (r *rig) runTool(words ...string) string {
	r.Helper()
	return testutil.In(r, r.dir).Query(words[0], words[1:]...).Want(0)
}

func (r *rig) command(args ...string) *exec.Cmd {
	return exec.CommandContext(r.Context(), r.perch, append(args, "--config", r.path("perch.yaml"))...)
}

// run runs perch, checks its exit code and parts of its output, and returns that output.
func (r *rig) run(args string, wantCode int, want ...string) string {
	r.Helper()
	return testutil.Run(r, r.perch, append(strings.Fields(args), "--config", r.path("perch.yaml"))...).Want(wantCode, want...)
}

// backUp takes a backup and returns its name.
func (r *rig) backUp() string {
	r.Helper()
	var result struct{ Name string }
	r.check(json.Unmarshal([]byte(r.run("etcd backup -o json", 0)), &result))
	return result.Name
}

// startAgent runs the agent until stop is called, and returns its process.
func (r *rig) startAgent() (process *os.Process, stop func()) {
	agent := agenttest.Start(r.TB, agenttest.Command(r.path("perch.yaml")))
	return agent.Process, func() { agent.Stop(syscall.SIGTERM) }
}

// listFiles returns the names in a directory, including hidden ones.
func (r *rig) listFiles(dir string) (names []string) {
	r.Helper()
	entries, err := os.ReadDir(r.path(dir))
	r.check(err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func (r *rig) until(what string, isTrue func() bool) {
	testutil.Await(r.TB, 3*time.Minute, what, isTrue)
}

func (r *rig) put(key string, value []byte) error {
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	_, err := etcdserverpb.NewKVClient(r.conn).Put(ctx, &etcdserverpb.PutRequest{Key: []byte(key), Value: value})
	return err
}

// randomBytes returns data that cannot be compressed.
func randomBytes(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // It returns no error.
	return data
}
