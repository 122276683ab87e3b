//go:build e2e

package backup

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/volumes"
	"github.com/perch-gitops/perch/test/framework/minio"
)

// newGitDestination returns a destination as the fleet file sets it.
func (r *rig) newGitDestination(url, id, secret string) backup.Destination {
	r.write("settings/"+id, id)
	r.write("settings/"+secret, secret)
	s3 := &store.S3{URL: url, AccessKeyIDFile: r.path("settings/" + id), SecretAccessKeyFile: r.path("settings/" + secret)}
	return backup.Destination{S3: s3, IsFromGit: true}
}

func (r *rig) newManager(recipient string, destinations ...backup.Destination) *backup.Manager {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return &backup.Manager{
		Config: backup.Config{Recipients: []string{recipient}, Destinations: destinations},
		Node:   "cp-1", StateDir: r.path("state"), ManifestDir: r.path("manifests"), Volumes: volumes.New(r.path("volumes")),
		Etcd: etcd.New(etcd.Config{Endpoint: "http://" + r.endpoint}), Log: log,
	}
}

// copyWith copies the newest backup, and takes one first if isNew is true.
func (r *rig) copyWith(m *backup.Manager, isNew bool) {
	r.Helper()
	if isNew {
		_, err := m.Take(r.Context())
		r.check(err)
	}
	_, err := m.Copy(r.Context(), m.Config.Destinations)
	r.check(err)
}

func TestManager_UsesABucketFromGit(t *testing.T) {
	r, server := newRig(t), minio.Start(t)
	bucket := "http://" + server.Address + "/" + minio.Bucket
	r.write("policy.json", `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:PutObject"], "Resource": ["arn:aws:s3:::*/prod/cp-1_*.age"]}]}`)
	server.Client(t, "admin", "policy", "create", "s3", "put-only", r.path("policy.json"))
	server.Client(t, "admin", "user", "add", "s3", "uploader", "uploader-secret")
	server.Client(t, "admin", "policy", "attach", "s3", "put-only", "--user", "uploader")
	asAdmin := func(url string) backup.Destination {
		return r.newGitDestination(url, minio.AccessKeyID, minio.SecretKey)
	}
	asUploader := func(url string) backup.Destination { return r.newGitDestination(url, "uploader", "uploader-secret") }
	probe := func(d backup.Destination) error {
		m := r.newManager(r.recipient, d)
		return m.Probe(t.Context(), m.Config)
	}

	t.Run("a test leaves nothing if it may delete", func(t *testing.T) {
		r.check(probe(asAdmin(bucket + "/prod")))
		wantFiles(t, server.List(t))
	})
	t.Run("it needs only the permission to write, also with object lock", func(t *testing.T) {
		server.Client(t, "mb", "--with-lock", "s3/locked")
		server.Client(t, "retention", "set", "--default", "compliance", "1d", "s3/locked")
		for _, url := range []string{bucket + "/prod", "http://" + server.Address + "/locked/prod"} {
			r.check(errors.Join(probe(asUploader(url)), probe(asAdmin(url))))
			if entries, err := r.newManager(r.recipient, asAdmin(url)).List(t.Context()); err != nil || len(entries) > 0 {
				t.Errorf("List() = %v, %v; want no backup", entries, err)
			}
		}
	})
	t.Run("a refusal has its cause, and no credential", func(t *testing.T) {
		for want, destination := range map[string]backup.Destination{
			"InvalidAccessKeyId":    r.newGitDestination(bucket, "unknown-id", minio.SecretKey),
			"SignatureDoesNotMatch": r.newGitDestination(bucket, minio.AccessKeyID, "wrong-secret"),
			"NoSuchBucket":          asAdmin(bucket + "-missing"),
			"access denied":         asUploader(bucket + "/other"),
		} {
			err := probe(destination)
			isInError := func(text string) bool { return strings.Contains(fmt.Sprint(err), text) }
			if !backup.IsRefusal(err) || !isInError(want) || slices.ContainsFunc([]string{"unknown-id", "secret", minio.AccessKeyID}, isInError) {
				t.Errorf("Probe() = %v, want a refusal with %q", err, want)
			}
		}
	})
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	r.check(err)
	proxy, alias := server.Serve(t, listener), "http://"+listener.Addr().String()+"/"+minio.Bucket
	t.Run("a store that is down has not refused", func(t *testing.T) {
		proxy.SetFault(minio.Unreachable)
		defer proxy.SetFault(minio.None)
		if err := probe(asAdmin(alias)); err == nil || backup.IsRefusal(err) {
			t.Errorf("Probe() = %v, want a temporary failure", err)
		}
	})
	t.Run("new recipients replace no copy", func(t *testing.T) {
		m := r.newManager(r.recipient, asUploader(bucket+"/prod"))
		r.copyWith(m, true)
		r.runTool("age-keygen", "-o", "other.txt")
		other := strings.TrimSpace(r.runTool("age-keygen", "-y", "other.txt"))
		r.copyWith(r.newManager(other, asUploader(alias+"/prod")), false)
		admin := r.newManager(other, asAdmin(bucket+"/prod"))
		r.copyWith(admin, false)
		server.Client(t, "cp", "s3/"+minio.Bucket+"/prod/"+admin.Record().Destinations[bucket+"/prod"].Last.Name+".age", r.path("variant"))
		r.runTool("age", "-d", "-i", "other.txt", "-o", "plain-variant", "variant")
		server.Client(t, "cp", "s3/"+minio.Bucket+"/prod/"+m.Record().Local.Last.Name+".age", r.path("download"))
		r.runTool("age", "-d", "-i", "key.txt", "-o", "plain", "download")
	})
	t.Run("a shorter retention at another address removes nothing", func(t *testing.T) {
		before := len(server.List(t))
		short := asAdmin(alias + "/prod")
		short.Retention.Count = new(1)
		r.copyWith(r.newManager(r.recipient, short), true)
		r.copyWith(r.newManager(r.recipient, short), true)
		if files := server.List(t); len(files) != before+2 {
			t.Errorf("files = %q, want %d", files, before+2)
		}
	})
}

func TestRestore_LeadsANewMachineToItsBackup(t *testing.T) {
	r, server := newExternalRig(t), minio.Start(t)
	bucket := "http://" + server.Address + "/" + minio.Bucket
	m := r.newManager(r.recipient, r.newGitDestination(bucket, minio.AccessKeyID, minio.SecretKey))
	r.copyWith(m, true)
	name := m.Record().Local.Last.Name + ".age"
	r.check(errors.Join(os.RemoveAll(r.path("state")), os.RemoveAll(r.path("pki")), os.Remove(r.path("manifests/kube-apiserver.yaml"))))
	r.editConfig("restart: []", "restart: ['true']")
	r.editConfig("rehearse: false", "rehearse: false, deadline: 2s, soak: 1s")

	const advice = `"Get a backup to a new machine" in docs/disaster.md`
	restore := "etcd restore --yes --files-only --identity " + r.path("key.txt") + " "
	r.run("etcd backups", 0, advice)
	r.run(restore+name, 1, advice)
	r.run(restore+bucket+"/"+name, 1, advice)
	server.Client(t, "cp", "s3/"+minio.Bucket+"/"+name, r.path(name))
	r.run(restore+r.path(name), 1, "the API server is not ready") // There is no kubelet.
	if !slices.Contains(r.listFiles("pki"), "sa.key") {
		t.Error("the key is missing")
	}
}
