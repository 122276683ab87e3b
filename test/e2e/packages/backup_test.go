//go:build package

package packages

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/test/framework/minio"
	"github.com/perch-gitops/perch/test/framework/node"
)

const backupConfiguration = agenttest.Header + `source: {url: %q, schedule: "@every 2s", jitter: 100ms, auth: {tokenFile: /etc/perch/token, caFile: /etc/perch/ca.crt}}
health: {soak: 1s}
etcd: {allowBootstrap: true}
notifications: [{url: %q}]
backup:
  schedule: "@every 5s"
  retention: {count: 2}
  recipients: [%s]
  destinations:
  - s3: {url: "http://%s/backups", accessKeyIDFile: /etc/perch/access-key-id, secretAccessKeyFile: /etc/perch/secret-access-key}
  - directory: /srv/backups
`

const backupEtcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: ` + node.Etcd36 + `
    imagePullPolicy: IfNotPresent
    command: [etcd, --data-dir=/var/lib/etcd, "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379"]
    readinessProbe: {httpGet: {host: 127.0.0.1, port: 2379, path: /readyz}, periodSeconds: 1}
    env: [{name: PADDING, value: %q}]
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}]
  volumes: [{name: data, hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}}]
`

// backupStory is a node that backs up to a bucket under the packaged unit.
type backupStory struct {
	store *minio.Server
	proxy *minio.Proxy
	// manifest is that of etcd in the first commit.
	manifest string

	mutex         sync.Mutex
	notifications strings.Builder
}

func TestUnit_BacksUpOnSchedule(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, tl: node.NewTimeline(t.Context(), func(format string, args ...any) { fmt.Printf(format+"\n", args...) })}
	t.Cleanup(r.tl.Close)
	r.g = node.StartGuest(t, node.Debian12)
	r.git = startGit(t, r.g)
	r.installUnit()
	s := &backupStory{store: minio.Start(t)}
	s.configure(r)
	r.scene("backups reach the bucket, and pass a drill", s.backsUp)
	r.scene("a directory needs ReadWritePaths", s.grantsADirectory)
	r.scene("an unreachable store is reported", s.losesTheStore)
	r.scene("a kill during the upload is reported", s.isKilled)
	r.scene("a full disk is reported", s.fillsTheDisk)
	r.scene("the data may belong to the user etcd", s.survivesAnotherOwner)
}

func (s *backupStory) configure(r *rig) {
	storeListener, err := r.g.Listen("127.0.0.1:0")
	if err != nil {
		r.Fatal(err)
	}
	s.proxy = s.store.Serve(r.T, storeListener)
	receiver := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		_, _ = io.Copy(&s.notifications, request.Body)
	}))
	_ = receiver.Listener.Close() // It is replaced by one in the guest.
	if receiver.Listener, err = r.g.Listen("127.0.0.1:0"); err != nil {
		r.Fatal(err)
	}
	receiver.Start()
	r.Cleanup(receiver.Close)
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		r.Fatal(err)
	}
	r.write("/root/key.txt", identity.String(), 0o600)
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.write("/etc/perch/token", *r.git.token.Load(), 0o600)
	r.write("/etc/perch/access-key-id", minio.AccessKeyID, 0o600)
	r.write("/etc/perch/secret-access-key", minio.SecretKey, 0o600)
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(backupConfiguration, r.git.url, receiver.URL, identity.Recipient(), storeListener.Addr()), 0o644)
	r.do("mkdir", "-p", "/srv/backups", "/var/lib/perch")
	r.do("mount", "-t", "tmpfs", "tmpfs", "/srv/backups") // A directory on the node's own disk would cause a warning.
	r.do("mount", "-t", "tmpfs", "-o", "size=512m,mode=0700", "tmpfs", "/var/lib/perch")

	// The proxy recognizes an upload by its size, so the backup needs text that cannot be compressed.
	var padding strings.Builder
	for range 400 {
		padding.WriteString(rand.Text())
	}
	r.git.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeNames: [perch-1]\n")
	r.git.Write("node/kustomization.yaml", "resources: [etcd.yaml]\n")
	s.manifest = fmt.Sprintf(backupEtcdPod, padding.String())
	r.git.Write("node/etcd.yaml", s.manifest)
	r.git.CommitAll("Add etcd")
}

// awaitReport waits until perch status, a notification and the journal have a text.
func (s *backupStory) awaitReport(r *rig, text string) {
	r.Helper()
	r.until(2*time.Minute, "a notification says: "+text, func() bool {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		return strings.Contains(s.notifications.String(), text)
	})
	for _, command := range [][]string{{"perch", "status", "-o", "json"}, {"journalctl", "-u", "perch", "-o", "cat"}} {
		if out := r.do(command...); !strings.Contains(out, text) {
			r.Errorf("the output of %q lacks %q:\n%s", command, text, out)
		}
	}
}

// wantWholeBackups checks that the bucket has exactly the given backups, and that the last one restores.
func (s *backupStory) wantWholeBackups(r *rig, want []string) {
	r.Helper()
	if got := s.store.List(r.T); !slices.Equal(got, want) {
		r.Errorf("bucket = %q, want %q", got, want)
	}
	s.store.Client(r.T, "cp", "s3/backups/"+want[len(want)-1], r.g.At("/root/download"))
	r.perch("etcd verify /root/download --identity /root/key.txt", 0, "Passed")
}

func (s *backupStory) backsUp(r *rig) {
	r.do("systemctl", "start", "perch")
	r.followAgent()
	r.until(4*time.Minute, "a drill has passed", func() bool { return strings.Contains(r.do("perch", "status"), "drill passed") })
	r.until(time.Minute, "the bucket has two backups and the proven one", func() bool { return len(s.store.List(r.T)) == 3 })
}

func (s *backupStory) grantsADirectory(r *rig) {
	s.awaitReport(r, "add ReadWritePaths=-/srv/backups under [Service]")
	if out, _ := r.try("perch", "check"); !strings.Contains(out, "ReadWritePaths=-/srv/backups") {
		r.Errorf("perch check does not print the setting:\n%s", out)
	}
	r.write("/etc/systemd/system/perch.service.d/backups.conf", "[Service]\nReadWritePaths=-/srv/backups\n", 0o644)
	r.do("systemctl", "daemon-reload")
	r.do("systemctl", "restart", "perch")
	r.until(time.Minute, "the directory has a backup", func() bool { return strings.Contains(r.do("ls", "/srv/backups"), ".tar.zst.age") })
}

func (s *backupStory) losesTheStore(r *rig) {
	s.proxy.SetFault(minio.Unreachable)
	s.awaitReport(r, "the last copy to http://")
	before := s.store.List(r.T)
	local := r.do("ls", "/var/lib/perch/backups")
	r.until(time.Minute, "local backups continue", func() bool { return r.do("ls", "/var/lib/perch/backups") != local })
	s.wantWholeBackups(r, before)
}

func (s *backupStory) isKilled(r *rig) {
	before := s.store.List(r.T)
	s.proxy.SetFault(minio.StallUploads)
	r.until(time.Minute, "an upload has begun", s.proxy.HasStalledUpload)
	r.do("systemctl", "kill", "--signal=KILL", "perch")
	s.awaitReport(r, "perch was killed")
	r.do("systemctl", "stop", "perch")
	s.wantWholeBackups(r, before)
}

func (s *backupStory) fillsTheDisk(r *rig) {
	s.proxy.SetFault(minio.Unreachable)
	r.do("systemctl", "start", "perch")
	// The lock keeps a backup from running while the disk fills.
	before := r.do("flock", "/var/lib/perch/backups/.lock", "sh", "-c", "cat /dev/zero >/var/lib/perch/filler 2>/dev/null; sha256sum /var/lib/perch/backups/*")
	const report = "too little free space"
	r.until(2*time.Minute, "a notification reports the full disk", func() bool {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		return strings.Contains(s.notifications.String(), report)
	})
	if after := r.do("sh", "-c", "sha256sum /var/lib/perch/backups/*"); after != before {
		r.Errorf("local backups = %s, want %s", after, before)
	}
	s.proxy.SetFault(minio.None)
	r.do("rm", "/var/lib/perch/filler")
	r.until(2*time.Minute, "backups resume, and no warning remains", func() bool {
		return !strings.Contains(r.do("perch", "status", "-o", "json"), `"kind": "backup"`) && r.do("sh", "-c", "sha256sum /var/lib/perch/backups/*") != before
	})
}
