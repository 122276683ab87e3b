//go:build package

package packages

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// survivesAnotherOwner gives etcd's data to the user etcd, as the CIS benchmark demands.
func (s *backupStory) survivesAnotherOwner(r *rig) {
	const dropIn = "/etc/systemd/system/perch.service.d/capabilities.conf"
	shell := func(script string) string { return r.do("env", "--chdir=/", "sh", "-ec", script) }
	awaitStatus := func(text string) {
		r.Helper()
		r.until(5*time.Minute, "the status says: "+text, func() bool {
			status, _ := r.try("perch", "status", "-o", "json")
			return strings.Contains(status, text)
		})
	}
	shell("useradd --system etcd; chown -R etcd:etcd /var/lib/etcd; chmod 700 /var/lib/etcd; mkdir -p " + filepath.Dir(dropIn))
	s.awaitReport(r, "cannot read etcd's data")

	// The kubelet has this port. A rehearsal does not listen on the member's addresses, so only the real member fails.
	upgraded := strings.NewReplacer(node.Etcd36, node.Etcd37, "[etcd, ", `[etcd, "--listen-metrics-urls=http://127.0.0.1:10248", `).Replace(s.manifest)
	r.git.Write("node/etcd.yaml", upgraded)
	r.git.CommitAll("Upgrade etcd")
	awaitStatus("is waiting because the agent cannot read")
	r.write(dropIn, "[Service]\nCapabilityBoundingSet=CAP_DAC_READ_SEARCH\n", 0o644)
	shell("systemctl daemon-reload; systemctl restart perch")
	awaitStatus("is blocked on this node")
	shell("grep -qF " + node.Etcd36 + " /etc/kubernetes/manifests/etcd.yaml; perch history | grep -i 'rolled *back'; perch etcd status")

	shell("touch /run/mark")
	r.until(2*time.Minute, "the service takes a backup", func() bool { return shell("find /srv/backups -name '*.age' -newer /run/mark") != "" })
	r.Log(shell("cp $(find /srv/backups -name '*.age' | sort | tail -n 1) /root/backup.age; perch etcd restore /root/backup.age --identity /root/key.txt --yes"))
	if owners := strings.Fields(shell("stat -c %U:%G /var/lib/etcd /var/lib/etcd/member /var/lib/etcd/member/snap/db | sort -u")); !slices.Equal(owners, []string{"etcd:etcd"}) {
		r.Errorf("the restored data belongs to %v", owners)
	}
	shell("perch etcd status")
}
