package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// hostPrograms are replaced with programs that record their use. The sandbox must run none of them.
var hostPrograms = strings.Fields("ssh scp sudo systemctl journalctl reboot ip apt kubeadm kubectl crictl etcdctl podman ansible-playbook unlisted")

// refusedCommands must each be refused by the sandbox. They are harmless even if they are not.
var refusedCommands = []string{
	"ssh cp-1", "ssh cp-4 perch version", "ssh cp-1 sudo unlisted", "ssh cp-1 'perch version && unlisted'", "ssh cp-1 sudo tar --version",
	"sudo unlisted", "sudo -n unlisted", "systemctl --version", "ssh cp-2 sudo systemctl status kubelet", "sh -c 'reboot --help'",
	"scp", "journalctl --version", "ip", "apt", "kubeadm", "env kubectl", "crictl", "etcdctl", "podman", "ansible-playbook",
	"perch etcd --help", "sudo perch --log-format text renew-certificates --help", "ssh cp-3 'perch -v prepare-join --help'",
}

// nodeCommands must succeed, and act on the right node.
const nodeCommands = `ssh cp-2 'sudo perch hold --reason "a new disk"'
ssh cp-2 sudo perch status --config /etc/perch/perch.yaml | grep 'a new disk'
sudo perch status | grep '^Node: *cp-1'
perch status cp-1 | grep '^Node: *cp-1'
perch history cp-3 | grep '^As of:'
ssh cp-3 sudo systemctl stop perch
ssh cp-3 sudo systemctl status perch | grep =inactive
systemctl status perch | grep =active
`

// The banner's suggestions and then the tutorial are typed into the sandbox's shell, and must print the output that the page shows.
// The node commands share that sandbox, because another would lengthen the tests.
func TestGettingStarted_RunsInTheSandbox(t *testing.T) {
	t.Parallel()
	_, tutorial, _ := strings.Cut(manual.Read(t, "docs/getting-started.md"), "```sh\nmake sandbox\n```")
	checkout := copySandbox(t)
	sandbox := exec.CommandContext(t.Context(), filepath.Join(checkout, "test/sandbox.sh"))
	sandbox.Dir = checkout
	sandbox.Env = []string{"PATH=" + filepath.Join(checkout, "host") + ":" + os.Getenv("PATH"), "DEMO_PROGRAMS=" + filepath.Join(checkout, "bin"), "KUBECONFIG=/nonexistent"}
	sandbox.Stdin = strings.NewReader(strings.Join(slices.Concat(
		refusedCommands,
		[]string{`trap 'echo "[exit code $?]"' ERR; curl -fsS "$(grep -o 'http.*' ../page)" >/dev/null`},
		readSuggestions(t),
		commands(tutorial),
		[]string{nodeCommands},
	), "\n"))
	sandbox.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if os.Geteuid() == 0 {
		const nobody = 65534
		sandbox.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	data, err := sandbox.CombinedOutput()
	output := string(data)
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	if used, err := os.ReadFile(filepath.Join(checkout, "host/used")); err != nil || len(used) > 0 {
		t.Errorf("programs of this machine ran: %q, %v", used, err)
	}
	if got := strings.Count(output, "\nsandbox: "); got != len(refusedCommands) {
		t.Errorf("got %d refusals, want %d\n%s", got, len(refusedCommands), output)
	}
	failures := regexp.MustCompile(`\[exit code \d+\]`).FindAllString(output, -1)
	if want := []string{"[exit code 4]", "[exit code 6]", "[exit code 3]"}; !slices.Equal(failures, want) {
		t.Errorf("got failures %q, want %q for the misspelled flag, the diff and the rollback\n%s", failures, want, output)
	}
	remaining := output
	for excerpt := range strings.SplitSeq(strings.Join(manual.FindBlocks(tutorial, "text"), "..."), "...") {
		var isFound bool
		if _, remaining, isFound = strings.Cut(remaining, strings.TrimSpace(excerpt)); !isFound {
			t.Fatalf("%q is missing or out of order in\n%s", excerpt, output)
		}
	}

	work := regexp.MustCompile(`/tmp/perch-demo\.\w+`).FindString(output)
	if _, err := os.Stat(work); work == "" || err == nil {
		t.Errorf("the directory %q remains", work)
	}
	programs, _ := filepath.Glob("/proc/[0-9]*/exe") // The pattern is valid.
	for _, link := range programs {
		if program, err := os.Readlink(link); err == nil && strings.HasPrefix(program, checkout+"/") {
			t.Errorf("%s is still running", program)
		}
	}
}

// readSuggestions returns the commands of the sandbox's banner.
func readSuggestions(t *testing.T) []string {
	var suggestions []string
	for _, match := range regexp.MustCompile(`(?m)^(?:  \d\. [^:]+: +| {25})(.+)$`).FindAllStringSubmatch(manual.Read(t, "test/sandbox.sh"), -1) {
		suggestions = append(suggestions, match[1])
	}
	return suggestions
}

// copySandbox returns a directory that every user can read, with the sandbox's files and programs, and with hostPrograms in host.
func copySandbox(t *testing.T) string {
	dir := t.TempDir()
	script := `cp -r --parents test/sandbox.sh test/demo/*.sh test/framework/node/systemctl.sh cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37 "$1"
		install -D "$2/perch" "$1/bin/perch"
		go build -C test -o "$1/bin" ./demo/...
		install -D -m 666 /dev/null "$1/host/used"
		for program in $3; do
			printf '#!/bin/sh\necho %s >>"%s"\n' "$program" "$1/host/used" >"$1/host/$program"
			chmod +x "$1/host/$program"
		done
		chmod -R a+rX "$1/.."`
	command := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", dir, buildPerch(t), strings.Join(hostPrograms, " "))
	command.Dir = testutil.FindRoot()
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return dir
}
