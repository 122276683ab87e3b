//go:build e2ekubeadm

package kubeadm

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// While no agent runs, only the documented protection stops the API server of a plain kubeadm upgrade. Without it, the same
// upgrade triggers every check of the observer, which shows that the other tests would notice an unprotected API server.
func TestPlainKubeadmUpgrade_WithoutAgent(t *testing.T) {
	t.Parallel()
	u := newUpgraded(t, "plain")
	u.etcd = node.PreviousKubeadmEtcd
	u.enableEncryptionAndAudit()
	protection := u.protectAgainstPlainKubeadm()
	u.editKubeadmConfig("forceUpgrade: true", "forceUpgrade: true\n  etcdUpgrade: false")
	const timeouts = "timeouts: {upgradeManifests: 1m}\n"
	u.editKubeadmConfig("kind: UpgradeConfiguration\n", "kind: UpgradeConfiguration\n"+timeouts)
	u.stopAgent()

	u.step("with the protection, kubeadm fails and restores the manifest", func(u *upgraded) {
		observer := u.observe(u.n)
		log := filepath.Join(u.n.Dir, "protected-kubeadm.log")
		go u.follow("kubeadm", log)
		err := u.n.KubeadmUpgrade(u.Context(), log)
		if err == nil || !strings.Contains(err.Error(), "recover everything into the earlier state") {
			u.Fatalf("got %v, want kubeadm to roll back", err)
		}
		u.runs(node.PreviousKubernetes)
		u.assertProtected(observer, 2)
		if logs := observer.readLogs(u); !strings.Contains(logs, "no such file or directory") {
			u.Error("kubeadm's API server did not exit because of a missing file")
		}
	})
	u.step("without the protection, the observer notices", func(u *upgraded) {
		u.editKubeadmConfig(protection, "")
		u.editKubeadmConfig(timeouts, "")
		observer := u.observe(u.n)
		u.upgrade()
		result := observer.stop(u)
		if min(len(result.missingFlags), len(result.unreadable), len(result.plaintext), len(result.unaudited)) == 0 {
			u.Errorf("observed %s, want evidence of every kind", result)
		}
	})
	u.step("the agent warns when it starts, and the commit restores encryption and audit", func(u *upgraded) {
		u.startAgent()
		u.awaitWarning(unprotectedWarning)
		u.confirms(u.recordVersions("--to " + node.KubernetesVersion))
		u.runs(node.KubernetesVersion)
		u.assertProtected(u.observe(u.n), 1)
	})
}

// step runs a subtest on the same node, and ends the test if it fails.
func (u *upgraded) step(name string, run func(*upgraded)) {
	u.Helper()
	isPassed := u.Run(name, func(t *testing.T) {
		sub := *u
		git := *u.git
		sub.T = t
		sub.git = &git
		git.T = t
		run(&sub)
	})
	if !isPassed {
		u.FailNow()
	}
}
