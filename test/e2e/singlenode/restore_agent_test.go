//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// TestRestore_BesideAnEarlyAgent follows "All machines are lost" on a machine whose agent starts once it has the files.
func TestRestore_BesideAnEarlyAgent(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "earlyagent"})
	r.reconfigure("node: {", "node: {name: "+r.n.Name+", ") // A real machine has it as its host name.
	r.reconfigure("etcd: {allowBootstrap: true}\n", "")
	r.sub("WithKubeadmsFlags", func(r *rig) { s.restoreBesideAgent(r, "plain", "etcd.allowBootstrap is false") })
	r.sub("WithExistingClusterState", func(r *rig) {
		r.startAgent()
		r.appendFlags("etcd", "--initial-cluster-state=existing")
		s.confirm(r, "Keep etcd from starting empty")
		s.restoreBesideAgent(r, "existing", "etcd cannot create a cluster")
	})
}

func (s *backupStage) restoreBesideAgent(r *rig, marker, wantRefusal string) {
	r.createMarker(marker)
	s.takeBackup(r)
	r.kill()
	if err := r.n.CutPower(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.runTool("", "rm", "-r", r.n.KubeconfigDir, r.n.EtcdDataDir, r.n.KubeletConfig, r.n.KubeadmFlags, r.state)
	r.runTool("", "find", r.n.ManifestDir+"/", s.volumes+"/", "-mindepth", "1", "-delete")

	args := restoreArgs(s.encryptedCopy, "--identity", s.identity, "--yes")
	r.wantPerch(0, append(args, "--files-only"))
	r.start()
	r.until(2*time.Minute, "the agent refuses to start etcd", func() bool {
		code, out := r.perch("sync", "--wait")
		return code == 4 && strings.Contains(out, wantRefusal)
	})
	for _, path := range []string{filepath.Join(r.n.ManifestDir, "etcd.yaml"), filepath.Join(r.n.EtcdDataDir, "member")} {
		if _, err := os.Stat(path); err == nil {
			r.Fatalf("%s exists before the restore", path)
		}
	}

	r.wantPerch(0, append(args, "--members", r.n.Name), "etcd is restored on this node")
	r.wantMarker(marker, true)
	r.wantPerch(0, []string{"release"})
	r.until(4*time.Minute, "the agent has adopted the node", func() bool {
		r.perch("sync")
		return r.confirmed(s.goodCommit)
	})
}
