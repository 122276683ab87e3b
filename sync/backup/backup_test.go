package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/sirupsen/logrus"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// member serves the parts of etcd's API that a backup uses. The tests in test/integration/backup use a real etcd.
type member struct {
	etcdserverpb.UnimplementedMaintenanceServer
	etcdserverpb.UnimplementedClusterServer

	mutex     sync.Mutex
	clusterID uint64
	snapshot  []byte
}

func (m *member) newHeader() *etcdserverpb.ResponseHeader {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return &etcdserverpb.ResponseHeader{ClusterId: m.clusterID, MemberId: 1}
}

func (m *member) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	return &etcdserverpb.StatusResponse{Header: m.newHeader(), Version: "3.7.3", Leader: 1, DbSize: 1 << 20}, nil
}

func (m *member) MemberList(context.Context, *etcdserverpb.MemberListRequest) (*etcdserverpb.MemberListResponse, error) {
	return &etcdserverpb.MemberListResponse{Header: m.newHeader(), Members: []*etcdserverpb.Member{{ID: 1, Name: "cp-1", ClientURLs: []string{"http://127.0.0.1:1"}}}}, nil
}

func (m *member) Snapshot(_ *etcdserverpb.SnapshotRequest, stream etcdserverpb.Maintenance_SnapshotServer) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return stream.Send(&etcdserverpb.SnapshotResponse{Blob: m.snapshot})
}

func (m *member) set(clusterID uint64, snapshot []byte) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.clusterID = clusterID
	m.snapshot = snapshot
}

// newDatabase returns a database with one key at the given revision, as a member keeps it in member/snap/db.
func newDatabase(t *testing.T, revision uint64) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	check(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		keys, err := tx.CreateBucket([]byte("key"))
		if err != nil {
			return err
		}
		return keys.Put(binary.BigEndian.AppendUint64(nil, revision), make([]byte, 20_000))
	})
	check(t, errors.Join(err, db.Close()))
	data, err := os.ReadFile(path)
	check(t, err)
	return data
}

func newSnapshot(t *testing.T, revision uint64) []byte {
	t.Helper()
	database := newDatabase(t, revision)
	hash := sha256.Sum256(database)
	return append(database, hash[:]...)
}

// node is a Manager with its files and its member.
type node struct {
	*Manager
	t        *testing.T
	dir      string
	member   *member
	identity *age.X25519Identity
	// time is that of the last backup. Each one is an hour later.
	time time.Time
}

// readCA returns a certificate that is the same for all nodes.
var readCA = sync.OnceValue(func() string {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
})

func newNode(t *testing.T) *node {
	t.Helper()
	n := &node{t: t, dir: t.TempDir(), member: &member{clusterID: 1, snapshot: newSnapshot(t, 100)}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	server := grpc.NewServer()
	etcdserverpb.RegisterMaintenanceServer(server, n.member)
	etcdserverpb.RegisterClusterServer(server, n.member)
	go server.Serve(listener) //nolint:errcheck // Stop ends it.
	t.Cleanup(server.Stop)
	//lint:ignore SA1019 Most users have such keys.
	n.identity, err = age.GenerateX25519Identity()
	check(t, err)
	log := logrus.New()
	log.SetOutput(io.Discard)
	n.Manager = &Manager{
		Config: Config{Recipients: []string{n.identity.Recipient().String()}},
		Node:   "cp-1", StateDir: n.dir + "/state", ManifestDir: n.dir + "/manifests", Volumes: volumes.New(n.dir + "/volumes"),
		Etcd: etcd.New(etcd.Config{Endpoint: "http://" + listener.Addr().String()}), Log: log,
	}
	ca := n.dir + "/ca.crt"
	writeFile(t, ca, readCA())
	n.time = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	n.clock = func() time.Time {
		n.time = n.time.Add(time.Hour)
		return n.time
	}
	n.NewDrillRunner = func() (*drill.Runner, func() error, error) { return nil, nil, errors.New("there is no kubelet") }
	writeFile(t, n.ManifestDir+"/etcd.yaml", formatPod("etcd", "etcd, --trusted-ca-file="+ca, ca))
	return n
}

// take takes and copies a backup, and returns its path.
func (n *node) take() string {
	n.t.Helper()
	stored, err := n.Take(n.t.Context())
	check(n.t, err)
	_, err = n.Copy(n.t.Context(), n.Config.Destinations)
	check(n.t, err)
	return filepath.Join(n.Dir(), stored.Name)
}

func TestManager_TakesABackupThatUnpacks(t *testing.T) {
	n := newNode(t)
	dir := t.TempDir()
	unpacked, err := n.Unpack(t.Context(), filepath.Base(n.take()), nil, dir)
	check(t, err)
	snapshot, err := os.ReadFile(dir + "/snapshot.db")
	check(t, err)
	if !bytes.Equal(snapshot, n.member.snapshot) || unpacked.Contents.Description.Etcd.Revision != 100 || len(unpacked.Contents.Files) != 2 {
		t.Errorf("unpacked = %+v, want the member's snapshot, its manifest and its CA", unpacked)
	}
}

func TestManager_LeavesNothingOfAFailedBackup(t *testing.T) {
	for want, spoil := range map[string]func(*node){
		"hash mismatch":         func(n *node) { n.member.set(1, append(newDatabase(t, 1), make([]byte, sha256.Size)...)) },
		"too little free space": func(n *node) { n.Space = headroom.Disk{Thresholds: []string{"99.9%"}, KubeletDirs: []string{n.dir}} },
	} {
		t.Run(want, func(t *testing.T) {
			n := newNode(t)
			spoil(n)
			if _, err := n.Take(t.Context()); err == nil || !strings.Contains(n.Record().Local.Failure.Message, want) {
				t.Errorf("Take() = %v, and the record is %+v", err, n.Record())
			}
			if entries, err := os.ReadDir(n.Dir()); err != nil || len(entries) != 1 {
				t.Errorf("the directory has %v, %v; want only the lock", entries, err)
			}
		})
	}
}

func TestManager_SavesInactiveStandIns(t *testing.T) {
	n := newNode(t)
	writeFiles(t, n.dir, "pki/encryption.yaml", "pki/sa.key")
	text := strings.Replace(formatPod("kube-apiserver", "kube-apiserver, --encryption-provider-config="+n.dir+"/pki/encryption.yaml", n.dir+"/pki"),
		"metadata: {", "metadata: {annotations: {perch/stands-in-for: app=api}, ", 1)
	standIn, err := render.Parse("kube-apiserver.yaml", []byte(text))
	check(t, err)
	revision := state.Revision{Manifests: render.Manifests{standIn}}
	revision.Digest = revision.Manifests.Digest()
	store, err := state.Open(n.StateDir)
	check(t, err)
	stored := store.State()
	stored.Confirmed = &revision.Origin
	check(t, errors.Join(store.Stage(revision), store.Save(stored), store.Close()))

	contents, err := n.ReadContents(t.Context(), n.take(), nil)
	check(t, err)
	for _, path := range []string{n.ManifestDir + "/kube-apiserver.yaml", n.dir + "/pki/sa.key", contents.Description.EncryptionConfig} {
		if _, isSaved := contents.FindFile(path); !isSaved {
			t.Errorf("the backup lacks %q: %+v", path, contents.Description)
		}
	}
}

func TestManager_KeepsModesForPlainTar(t *testing.T) {
	n := newNode(t)
	writeFiles(t, n.dir, "volumes/abc/secret", "private/key")
	check(t, os.Chmod(n.dir+"/private", 0o710))
	writeFile(t, n.ManifestDir+"/app.yaml", formatPod("app", "app", configmap.Root+"/abc", n.dir+"/private/key"))
	file, err := os.Open(n.take())
	check(t, err)
	defer file.Close()
	decompressor, err := zstd.NewReader(file)
	check(t, err)
	defer decompressor.Close()
	tar := exec.CommandContext(t.Context(), "tar", "-xf", "-")
	tar.Dir = t.TempDir()
	tar.Stdin = decompressor
	check(t, tar.Run())
	for path, want := range map[string]fs.FileMode{configmap.Root: 0o700, n.dir + "/private": 0o710, n.dir + "/private/key": 0o644} {
		info, err := os.Stat(tar.Dir + "/files" + path)
		check(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has the mode %v, want %v", path, info.Mode(), want)
		}
	}
}
