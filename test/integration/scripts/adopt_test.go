package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// This test runs the commands of the adoption guide, with local manifests, a local Git remote and a stub for systemctl.
func TestAdoptingKubeadmAsItIsWritten(t *testing.T) {
	repository, start := section(t, "docs/adopt-kubeadm.md", "Make the repository", 2), section(t, "docs/adopt-kubeadm.md", "Start the agents", 1)
	shorten := section(t, "docs/adopt-kubeadm.md", "Shorten restarts", 1)
	work := t.TempDir()
	nodes, err := filepath.Abs("../../../cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37")
	if err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), "HOME="+work, "WORK="+work, "NODES="+nodes, "PATH="+buildPerch(t)+string(os.PathListSeparator)+os.Getenv("PATH"),
		"GIT_CONFIG_COUNT=3", "GIT_CONFIG_KEY_0=url."+work+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/",
		"GIT_CONFIG_KEY_1=user.name", "GIT_CONFIG_VALUE_1=tester", "GIT_CONFIG_KEY_2=user.email", "GIT_CONFIG_VALUE_2=tester@example.com")
	run := onNodes(t, work, prelude, env)
	run("", "git init -q --bare -b main fleet.git; mkdir cp-1 cp-2 cp-3")
	if out := run("cp-1", repository[0]); !strings.Contains(out, "the first perch run restarts no Pod") {
		t.Errorf("perch init printed\n%s", out)
	}
	for _, node := range []string{"cp-2", "cp-3"} {
		run(node, repository[1])
	}
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if out := run(node, start[0]); !strings.Contains(out, "No changes.") || !strings.Contains(out, "systemctl enable --now perch") {
			t.Errorf("on %s perch plan printed\n%s", node, out)
		}
	}
	const down = "kube-apiserver is down for up to 30 s plus its startup time"
	if out := run("cp-3/fleet", "perch validate .\n"); !strings.Contains(out, down+"; --shutdown-watch-termination-grace-period=2s would reduce") {
		t.Errorf("before the flag is there perch validate printed\n%s", out)
	}
	if out := run("cp-3/fleet", shorten[0]); strings.Contains(out, "is down") {
		t.Errorf("with the flag perch validate printed\n%s", out)
	}
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if out := run(node, "perch plan || test $? = 6\n"); !strings.Contains(out, "\nDowntime: "+down+".\n") || !strings.Contains(out, "Pods to restart: 1, to start: 0, to stop: 0") {
			t.Errorf("on %s perch plan printed\n%s", node, out)
		}
	}
}

// onNodes returns a function that runs a script for a node, in the directory named after that node.
func onNodes(t *testing.T, work, prelude string, env []string) func(node, script string) string {
	return func(node, script string) string {
		t.Helper()
		command := exec.Command("bash", "-euo", "pipefail", "-c", prelude+script)
		command.Dir = filepath.Join(work, node)
		command.Env = append(slices.Clone(env), "NODE="+node)
		out, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("on %s: %v\n%s\n%s", node, err, script, out)
		}
		return string(out)
	}
}

// prelude simulates a node. It provides the settings that perch would discover from the kubelet, and stubs systemctl.
const prelude = `
perch() {
  if [ "$1" = init ]; then command perch "$@" --node "$NODE" --manifests "$NODES/$NODE"; return; fi
  cat > "$WORK/$NODE.yaml" <<EOF
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: $WORK/fleet.git}
node: {name: $NODE}
kubelet: {staticPodPath: $NODES/$NODE}
health: {mode: none}
state: {dir: $WORK/state-$NODE}
EOF
  command perch "$@" --config "$WORK/$NODE.yaml"
}
systemctl() { echo systemctl "$@"; }
`
