package scripts

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// This test runs the README's adoption commands on recorded kubeadm manifests, without a kubelet or a cluster.
// TestREADME_AdoptsThreeNodes runs them on real nodes.
func TestREADME_AdoptsRecordedManifests(t *testing.T) {
	blocks := manual.Blocks(t, "README.md", "Adopt a kubeadm cluster", "sh")
	if inManual := manual.Blocks(t, "docs/install.md", "Make the repository", "sh")[0]; inManual != blocks[0] {
		t.Errorf("docs/install.md has other commands than the README:\n%s", inManual)
	}
	createRepository, setUpNode, pushChange := blocks[0], blocks[1], blocks[2]
	work := t.TempDir()
	nodes := filepath.Join(testutil.FindRoot(), "cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37")
	env := append(os.Environ(), "HOME="+work, "WORK="+work, "NODES="+nodes, "PATH="+buildPerch(t)+string(os.PathListSeparator)+os.Getenv("PATH"),
		"GIT_CONFIG_COUNT=3", "GIT_CONFIG_KEY_0=url."+work+"/.insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/",
		"GIT_CONFIG_KEY_1=user.name", "GIT_CONFIG_VALUE_1=tester", "GIT_CONFIG_KEY_2=user.email", "GIT_CONFIG_VALUE_2=tester@example.com")
	run := onNodes(t, work, prelude, env)
	run("", "git init -q --bare -b main fleet.git; mkdir cp-1 cp-2 cp-3")
	says(t, run("", createRepository), "the first perch run restarts no Pod")
	run("", `test -z "$(find cp-1 cp-2 cp-3 -type f)"`) // No archive stays on a node.
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		output := run(node, strings.ReplaceAll(setUpNode, "https://git.example.com", work))
		says(t, output, "no Pod would be started, stopped or restarted", "node-role.kubernetes.io/control-plane")
	}
	const down = "kube-apiserver is down for up to 30 s plus its startup time"
	says(t, run("fleet", "perch validate .\n"), down+"; --shutdown-watch-termination-grace-period=2s would reduce")
	if out := run("fleet", pushChange+"perch validate .\n"); strings.Contains(out, "is down") {
		t.Errorf("with the component perch validate printed\n%s", out)
	}
	_, table, _ := strings.Cut(manual.Section(t, "README.md", "Adopt a kubeadm cluster"), "\n| Pod |")
	says(t, run("fleet", "perch diff HEAD~ HEAD . -o markdown || test $? = 6\n"), "| Pod |"+strings.TrimRight(table, "\n")+"\n")
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if out := run(node, "perch plan || test $? = 6\n"); !strings.Contains(out, "\nDowntime: "+down+".\n") || !strings.Contains(out, "Pods to restart: 3, to start: 0, to stop: 0") {
			t.Errorf("on %s perch plan printed\n%s", node, out)
		}
	}
}

func TestManual_CopiesFilesWithoutARootLogin(t *testing.T) {
	work := t.TempDir()
	run := onNodes(t, work, hardenedSSH, append(os.Environ(), "WORK="+work))
	run("", `mkdir -p cp-1/root/etc/perch cp-3/root/etc; cd cp-1/root/etc/perch; echo key > age.txt; chmod 600 age.txt`)
	run("", manual.Blocks(t, "docs/nodes.md", "Copy files without a root login", "sh")[0])
	got := run("", `find cp-1 cp-3 -type f -printf '%m %p\n'; cat cp-3/root/etc/perch/age.txt`)
	if want := "600 cp-1/root/etc/perch/age.txt\n600 cp-3/root/etc/perch/age.txt\nkey"; strings.TrimSpace(got) != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// onNodes returns a function that runs a script for a node, in the directory named after that node.
func onNodes(t *testing.T, work, prelude string, env []string) func(node, script string) string {
	return func(node, script string) string {
		t.Helper()
		return testutil.Isolated(t, filepath.Join(work, node), append(slices.Clone(env), "NODE="+node)...).Script(prelude + script).Want(0)
	}
}

// hardenedSSH simulates hosts whose sudo needs a terminal. ssh runs its command in the directory that is named after the
// host, which is also the host's root for tar. As with a real terminal, ssh -t turns each line feed into CRLF.
const hardenedSSH = `
sudo() { [ "${terminal:-yes}" = yes ] || { echo 'sudo: a terminal is required' >&2; return 1; }; "$@"; }
ssh() (
  set -o pipefail
  terminal=no
  [ "$1" != -t ] || { terminal=yes; shift; }
  cd "$WORK/$1"
  line=${*:2}
  line=${line/-C \/etc\/kubernetes\/manifests/-C ${NODES:-}/$1}
  line=${line/-C \/ /-C root }
  if [ $terminal = yes ]; then eval "$line" | sed 's/$/\r/'; else eval "$line"; fi
)
`

// prelude simulates ssh and the nodes. It provides the settings that perch would discover from the kubelet, and keeps
// perch from contacting the addresses in the manifests.
const prelude = hardenedSSH + `
perch() {
  case $1 in
    init | validate) command perch "$@"; return ;;
    fleet) return ;;
  esac
  [ -e "$WORK/$NODE.yaml" ] || cat > "$WORK/$NODE.yaml" <<EOF
apiVersion: perch/v1alpha1
kind: AgentConfiguration
node: {name: $NODE}
kubelet: {staticPodPath: $NODES/$NODE, kubeconfig: $WORK/kubelet.conf}
health: {mode: none}
state: {dir: $WORK/state-$NODE}
EOF
  command perch "$@" --config "$WORK/$NODE.yaml"
}
`
