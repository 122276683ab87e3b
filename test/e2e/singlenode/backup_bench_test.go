//go:build e2e

package singlenode

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/perch-gitops/perch/test/framework/node"
)

// manualBackup is what an operator would run instead of perch. Like perch, it keeps a compressed copy and an encrypted one,
// and returns once they are on disk.
const manualBackup = `etcdctl --endpoints="$1" --cacert="$2/ca.crt" --cert="$2/server.crt" --key="$2/server.key" snapshot save snapshot.db
zstd -q -f --rm snapshot.db
age -r "$3" -o snapshot.db.zst.age snapshot.db.zst
sync snapshot.db.zst snapshot.db.zst.age`

// TestBackup_Cost measures the figures in docs/performance.md. It fails on wrong results, never on timings.
func TestBackup_Cost(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "cost"})
	r.reconfigure("backup: {", "backup: {retention: {count: 1}, ")
	measure := func(r *rig, sizeBytes int64) {
		r.fillEtcd(sizeBytes)
		checkControlPlane := s.watchControlPlane(r)
		s.measureTime(r)
		s.measureMemory(r)
		checkControlPlane()
	}
	r.sub("102MiB", func(r *rig) { measure(r, 102<<20) })
	r.sub("1GiB", func(r *rig) { measure(r, 1<<30) })
}

// fillEtcd adds values of 16 KiB until the database has the given size. They are half random text and half repetitive, so
// that they compress to about two fifths.
func (r *rig) fillEtcd(size int64) {
	r.Helper()
	dir := filepath.Join(r.n.PKI, "etcd")
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key"))
	if err != nil {
		r.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.runTool(dir, "cat", "ca.crt")))
	conn, err := grpc.NewClient(strings.TrimPrefix(r.n.EtcdURL, "https://"),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}})))
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // Every request has been answered.
	random := rand.NewChaCha8([32]byte{byte(size >> 27)})
	noise := make([]byte, 6000)
	for {
		status, err := etcdserverpb.NewMaintenanceClient(conn).Status(r.Context(), &etcdserverpb.StatusRequest{})
		if err != nil {
			r.Fatal(err)
		}
		if status.DbSize >= size {
			return
		}
		var puts []*etcdserverpb.RequestOp
		for range 64 {
			_, _ = random.Read(noise) // It returns no error.
			value := base64.StdEncoding.EncodeToString(noise) + strings.Repeat(`{"f:metadata":{"f:labels":{".":{},"f:app":{}}}}`, 165)
			put := &etcdserverpb.PutRequest{Key: fmt.Appendf(nil, "/registry/padding/%x", random.Uint64()), Value: []byte(value)}
			puts = append(puts, &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: put}})
		}
		if _, err := etcdserverpb.NewKVClient(conn).Txn(r.Context(), &etcdserverpb.TxnRequest{Success: puts}); err != nil {
			r.Fatal(err)
		}
	}
}

func (s *backupStage) measureTime(r *rig) {
	const rounds = 3
	dir := r.TempDir()
	recipient := strings.TrimSpace(r.runTool("", "age-keygen", "-y", s.identity))
	measure := func(run func()) time.Duration {
		r.runTool("", "sync")
		began := time.Now()
		run()
		return time.Since(began)
	}
	var byPerch, byHand []time.Duration
	for range rounds {
		byHand = append(byHand, measure(func() {
			r.runTool(dir, "sh", "-ec", manualBackup, "sh", r.n.EtcdURL, filepath.Join(r.n.PKI, "etcd"), recipient)
		}))
		byPerch = append(byPerch, measure(func() { s.takeBackup(r) }))
	}
	slices.Sort(byPerch)
	slices.Sort(byHand)
	r.tl.Add("RESULT a backup takes %v with perch and %v by hand: %.2f times as long", byPerch, byHand, byPerch[rounds/2].Seconds()/byHand[rounds/2].Seconds())
	r.tl.Add("RESULT the sizes of the copies: %s", strings.Fields(r.runTool(dir, "stat", "-c", "%s", s.encryptedCopy, "snapshot.db.zst.age")))
}

func (s *backupStage) measureMemory(r *rig) {
	r.startAgent()
	idle := r.agentMemory("VmRSS")
	r.stop()

	const schedule = `schedule: "@every 6h", `
	r.reconfigure("backup: {", "backup: {"+schedule)
	defer r.reconfigure(schedule, "")
	r.forgetBackups()
	r.start()
	r.untilEvery(2*time.Second, 10*time.Minute, "the backup is copied", func() bool {
		status := r.backupStatus().Backups
		return status.Drill != nil || (status.Running != nil && status.Running.Drill != "")
	})
	began := time.Now()
	afterBackup := r.agentMemory("VmHWM")
	r.untilEvery(2*time.Second, 10*time.Minute, "the drill has ended", func() bool { return r.backupStatus().Backups.Drill != nil })
	if drill := r.backupStatus().Backups.Drill; drill.Verdict != "Passed" {
		r.Errorf("drill = %+v", drill)
	}
	r.tl.Add("RESULT the idle agent has %.1f MiB; its peak is %+.1f MiB after a backup and %+.1f MiB after a drill of about %.0f s",
		idle, afterBackup-idle, r.agentMemory("VmHWM")-idle, time.Since(began).Seconds())
}

// agentMemory returns a field of the agent's /proc/PID/status in MiB.
func (r *rig) agentMemory(field string) float64 {
	r.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.agent.Process.Pid))
	if err != nil {
		r.Fatal(err)
	}
	_, value, _ := strings.Cut(string(status), field+":")
	var kibibytes float64
	if _, err := fmt.Sscan(value, &kibibytes); err != nil {
		r.Fatal(err)
	}
	return kibibytes / 1024
}
