package scripts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// This test records a plain kubeadm upgrade of three nodes with the manual's command. It uses recorded manifests; a test on a real
// node proves that kubeadm writes them.
func TestUpgrade_RecordsAPlainUpgradeAsDocumented(t *testing.T) {
	t.Parallel()
	work := t.TempDir()
	kubeadms := filepath.Join(testutil.FindRoot(), "cmd/perch/internal/repo/scaffold/testdata/kubeadm")
	env := append(os.Environ(), "HOME="+work, "WORK="+work, "KUBEADM="+kubeadms, "PATH="+buildPerch(t)+string(os.PathListSeparator)+os.Getenv("PATH"),
		"GIT_CONFIG_COUNT=2", "GIT_CONFIG_KEY_0=user.name", "GIT_CONFIG_VALUE_0=tester", "GIT_CONFIG_KEY_1=user.email", "GIT_CONFIG_VALUE_1=tester@example.com")
	run := onNodes(t, work, upgradePrelude, env)
	nodes := []string{"cp-1", "cp-2", "cp-3"}
	run("", "git init -q --bare -b main fleet.git; mkdir cp-1 cp-2 cp-3")
	for _, node := range nodes {
		run(node, `cp -r "$KUBEADM/1.36/$NODE" manifests; git clone -q ../fleet.git fleet; cd fleet; perch init $([ $NODE = cp-1 ] || echo --into) .; git add -A; git commit -q -m "$NODE"; git push -q origin HEAD:main`)
	}
	// The manual first recommends perch upgrade, whose first step is reversible.
	out := run("cp-1", "cp -r fleet copy; cd copy; unset -f perch\nperch upgrade --to v1.37.2\n")
	if !strings.Contains(out, "(reversible)") || !strings.Contains(out, "git commit") {
		t.Errorf("the commands print\n%s", out)
	}
	record := manual.Blocks(t, "docs/operations.md", "Plain kubeadm", "sh")[0]
	for _, node := range nodes {
		run(node, "perch once; kubeadm upgrade "+regexp.MustCompile(`v1\.37\.\d+`).FindString(record))
	}
	run("cp-1", "cd fleet; git pull -q; unset -f perch\n"+record+"git commit -qam 'Record the upgrade'; git push -q origin HEAD:main")
	for _, node := range nodes { // that none changes on the way is a test of package scaffold
		if out := run(node, "perch plan"); !strings.Contains(out, "No changes.") {
			t.Errorf("all are upgraded, and on %s perch plan says\n%s", node, out)
		}
	}
}

// upgradePrelude stands for the node: kubeadm has written its manifests before, and there is no cluster to be told.
const upgradePrelude = `
perch() {
  case $1 in
    render) command perch "$@"; return;;
    init) command perch "$@" --node "$NODE" --manifests "$WORK/$NODE/manifests"; return;;
  esac
  cat > "$WORK/$NODE.yaml" <<EOF
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: $WORK/fleet.git}
node: {name: $NODE}
kubelet: {staticPodPath: $WORK/$NODE/manifests}
runtime: {pullImages: false}
etcd: {mode: none}
health: {mode: none}
state: {dir: $WORK/state-$NODE}
EOF
  command perch "$@" --config "$WORK/$NODE.yaml"
}
kubeadm() { cp "$KUBEADM/1.37/$NODE/"*.yaml "$WORK/$NODE/manifests"; sed -i "s/:v1\.37\.[0-9]*$/:$2/" "$WORK/$NODE/manifests/"*; }
kubectl() { :; }
`
