//go:build e2e

package backup

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/minio"
)

// newS3Rig returns a rig whose only destination is a bucket behind a proxy.
func newS3Rig(t *testing.T) (*rig, *minio.Server, *minio.Proxy) {
	t.Helper()
	r := newRig(t)
	r.check(r.put("/registry/large", randomBytes(1<<20)))
	server := minio.Start(t)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	r.check(err)
	r.configure("retention: {count: 1}, destinations: [" + r.s3(listener.Addr().String(), "prod") + "]")
	return r, server, server.Serve(t, listener)
}

func wantFiles(t *testing.T, got []string, want ...string) {
	t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("files = %q, want %q", got, want)
	}
}

func TestBackup_ToS3(t *testing.T) {
	r, server, proxy := newS3Rig(t)
	first := r.backUp()
	key := "prod/" + first + ".age"

	t.Run("the copy is encrypted, and restores with standard tools", func(*testing.T) {
		server.Client(t, "cp", "s3/"+minio.Bucket+"/"+key, r.path("download"))
		r.runTool("bash", "-o", "pipefail", "-c", "age -d -i key.txt download | zstd -d | tar -x")
		r.runTool(filepath.Join(r.components, "etcd-3.7", "etcdutl"), "snapshot", "restore", "snapshot.db")
		r.run("etcd backups", 0, first+".age", "/"+minio.Bucket+"/prod")
	})
	t.Run("a failed upload prunes nothing", func(t *testing.T) {
		for fault, message := range map[minio.Fault]string{minio.Unreachable: "copy to http://", minio.CorruptUploads: "not match"} {
			proxy.SetFault(fault)
			r.run("etcd backup", 1, "Saved ", message)
			wantFiles(t, server.List(t), key)
		}
		proxy.SetFault(minio.Unreachable)
		r.run("etcd backups", 1, ".tar.zst", "list http://")
	})
	t.Run("a kill during the upload is reported and leaves nothing behind", func(t *testing.T) {
		proxy.SetFault(minio.StallUploads)
		command := r.command("etcd", "backup")
		r.check(command.Start())
		r.until("the upload has begun", proxy.HasStalledUpload)
		r.check(command.Process.Kill())
		_ = command.Wait() // It was killed.
		_, stop := r.startAgent()
		defer stop()
		r.until("the kill is reported", func() bool { return strings.Contains(r.run("status -o json", 0), "perch was killed") })
		wantFiles(t, server.List(t), key)
		if uploads := server.Client(t, "ls", "--incomplete", "--recursive", "s3/"+minio.Bucket); uploads != "" {
			t.Errorf("incomplete uploads: %s", uploads)
		}
		if files := r.listFiles("state/backups"); len(files) != 2 {
			t.Errorf("local files = %q, want the lock and one backup", files)
		}
	})
	proxy.SetFault(minio.None)
	var newest string
	t.Run("only this node's backups are pruned", func(t *testing.T) {
		cluster := strings.Split(first, "_")[1]
		others := []string{
			"prod/cp-10_" + cluster + "_20200101T000000Z.tar.zst.age",
			"prod/cp-1_00000000_20200101T000000Z.tar.zst.age",
			"prod/old/" + first + ".age",
			"prod-2/" + first + ".age",
			"prod/notes.txt",
		}
		for _, other := range others {
			server.Client(t, "cp", r.path("download"), "s3/"+minio.Bucket+"/"+other)
		}
		newest = r.backUp()
		wantFiles(t, server.List(t), append(others, "prod/"+newest+".age")...)
		wantFiles(t, r.listFiles("state/backups"), ".lock", newest)
		if status := r.run("status -o json", 0); strings.Contains(status, `"failure"`) {
			t.Errorf("the status still has a failure:\n%s", status)
		}
	})
	t.Run("credentials that may only write leave retention to the bucket", func(t *testing.T) {
		server.Client(t, "admin", "user", "add", "s3", "writer", "writer-secret")
		server.Client(t, "admin", "policy", "attach", "s3", "writeonly", "--user", "writer")
		r.write("access-key-id", "writer")
		r.write("secret-access-key", "writer-secret")
		before := server.List(t)
		name := r.backUp()
		wantFiles(t, server.List(t), append(before, "prod/"+name+".age")...)
		r.run("etcd backups", 1, name, "access denied")
	})
	t.Run("a wrong secret is an error, not a lack of permission", func(*testing.T) {
		r.write("secret-access-key", "wrong-secret")
		if out := r.run("etcd backup", 1, "SignatureDoesNotMatch"); strings.Contains(out, "wrong-secret") {
			t.Errorf("the output has the secret:\n%s", out)
		}
	})
}

func TestBackup_ToAVersionedBucket(t *testing.T) {
	r, server, _ := newS3Rig(t)
	const warning = "retention frees no space"
	server.Client(t, "version", "enable", "s3/"+minio.Bucket)
	r.backUp()
	r.run("etcd backup", 0, warning, "lifecycle rule")
	r.run("status -o json", 0, `"keepsVersions": true`)

	server.Client(t, "ilm", "rule", "add", "--prefix", "other/", "--noncurrent-expire-days", "7", "s3/"+minio.Bucket)
	r.run("etcd backup", 0, warning)
	server.Client(t, "ilm", "rule", "add", "--prefix", "prod/", "--noncurrent-expire-days", "7", "s3/"+minio.Bucket)
	out := r.run("etcd backup", 0, "Copied to http://")
	if strings.Contains(out, warning) {
		t.Errorf("the warning remains although a rule expires the versions:\n%s", out)
	}

	t.Run("the printed location can be verified", func(*testing.T) {
		_, location, _ := strings.Cut(out, "Copied to ")
		location, _, _ = strings.Cut(location, "\n")
		r.run("etcd verify "+location+" --identity "+r.path("key.txt"), 4, "Taken:") // No kubelet runs the drill.
		r.run("etcd verify "+strings.Replace(location, "/prod/", "/other/", 1), 1, "none of backup.destinations")
	})
}

func TestBackup_RefusesAWrongChecksum(t *testing.T) {
	// No real store confirms a wrong checksum on demand.
	var mutex sync.Mutex
	var methods []string
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		mutex.Lock()
		defer mutex.Unlock()
		methods = append(methods, request.Method)
		w.Header().Set("ETag", `"00000000000000000000000000000000"`)
	}))
	defer store.Close()
	r := newRig(t)
	r.configure("destinations: [" + strings.Replace(r.s3(store.Listener.Addr().String(), ""), "url:", "region: test, url:", 1) + "]")
	r.run("etcd backup", 1, "the checksum that the store has returned differs")
	mutex.Lock()
	defer mutex.Unlock()
	if !slices.Equal(methods, []string{http.MethodPut, http.MethodGet}) {
		t.Errorf("requests = %q, want only the upload and the attempt to read it back", methods)
	}
}

func TestBackup_ToADirectory(t *testing.T) {
	r := newRig(t)
	r.configure(fmt.Sprintf("retention: {count: 1}, destinations: [{directory: %s}, {directory: %s, retention: {count: 2}}]", r.path("missing"), r.path("share")))
	r.write("share/.cp-2_00000000_20200101T000000Z.tar.zst.age.partial", "another node is writing this")

	t.Run("a missing directory is not created, and does not affect the others", func(t *testing.T) {
		for range 3 {
			r.run("etcd backup", 1, "Copied to "+r.path("share"), "the directory does not exist")
		}
		if _, err := os.Stat(r.path("missing")); err == nil {
			t.Error("the directory was created")
		}
		if files := r.listFiles("share"); len(files) != 3 || !strings.HasPrefix(files[0], ".cp-2") {
			t.Errorf("files = %q, want the other node's and two backups", files)
		}
	})
	t.Run("a directory that is read-only gets advice", func(*testing.T) {
		r.runTool("unshare", "--mount", "sh", "-ec", `mount --bind -o ro share share; "$0" etcd backup --config "$1" 2>&1 | grep ReadWritePaths=`, r.perch, r.path("perch.yaml"))
	})
	t.Run("the kubelet's eviction threshold stays free", func(t *testing.T) {
		before := r.listFiles("state/backups")
		r.write("kubelet.yaml", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodPath: manifests\nevictionHard: {nodefs.available: 99.5%}\n")
		r.run("etcd backup", 1, "too little free space beyond the kubelet's eviction threshold of 99.5%")
		wantFiles(t, r.listFiles("state/backups"), before...)
	})
}

func TestBackup_WhileTheNodeChanges(t *testing.T) {
	r := newRig(t)
	// The agent only has to seem to run, and must not finish the change.
	r.write("state/state.json", `{"apiVersion": "perch/v1alpha1", "kind": "State", "inFlight": {"from": {}, "to": {}}}`)
	agent, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", r.path("state/perch.sock"))
	r.check(err)
	r.run("etcd backup", 4, "the Pods on this node are being replaced")
	wantFiles(t, r.listFiles("state/backups"), ".lock")

	r.check(agent.Close())
	r.backUp()
}

func TestBackup_WithAlarms(t *testing.T) {
	r := newRig(t, "--quota-backend-bytes=8388608")
	var notifications testutil.Buffer
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) { _, _ = io.Copy(&notifications, request.Body) }))
	defer receiver.Close()
	r.configure(fmt.Sprintf("}\nnotifications: [{url: %q}]\nmetrics: {textfile: %s", receiver.URL, r.path("perch.prom")))
	for i := 0; r.put(fmt.Sprint("/registry/", i), randomBytes(100<<10)) == nil; i++ {
		time.Sleep(20 * time.Millisecond) // The quota applies to what etcd has committed to its file.
	}

	t.Run("a full database is reported and backed up", func(*testing.T) {
		r.run("etcd status", 0, "NOSPACE", "80% of its quota")
		r.backUp()
		_, stop := r.startAgent()
		defer stop()
		r.until("the warnings are sent", func() bool {
			sent := notifications.String()
			return strings.Contains(sent, "NOSPACE") && strings.Contains(sent, "80% of its quota")
		})
		r.until("the metrics show the alarm", func() bool {
			metrics, _ := os.ReadFile(r.path("perch.prom")) // The file may not exist yet.
			return strings.Contains(string(metrics), "\nperch_etcd_alarms 1\n") && !strings.Contains(string(metrics), "\nperch_backup_timestamp_seconds 0\n")
		})
	})
	t.Run("damaged data is not backed up", func(*testing.T) {
		var status struct{ Members []struct{ ID string } }
		r.check(json.Unmarshal([]byte(r.run("etcd status -o json", 0)), &status))
		request := &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_CORRUPT}
		_, err := fmt.Sscanf(status.Members[0].ID, "%x", &request.MemberID)
		r.check(err)
		_, err = etcdserverpb.NewMaintenanceClient(r.conn).Alarm(t.Context(), request)
		r.check(err)
		r.run("etcd backup", 1, "etcd has the alarm CORRUPT")
	})
}

func TestBackup_WithoutAQuorum(t *testing.T) {
	r := newRig(t)
	_, err := etcdserverpb.NewClusterClient(r.conn).MemberAdd(t.Context(), &etcdserverpb.MemberAddRequest{PeerURLs: []string{"unix://never-started:1"}})
	r.check(err)
	r.run("etcd status", 0, "Quorum:", "it has never started")
	r.run("etcd backup", 1, "cannot reach a quorum")
}
