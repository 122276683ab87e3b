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

// The tutorial is typed into the sandbox's shell, and must print the output that the page shows.
func TestGettingStarted_RunsInTheSandbox(t *testing.T) {
	t.Parallel()
	_, tutorial, _ := strings.Cut(manual.Read(t, "docs/getting-started.md"), "```sh\nmake sandbox\n```")
	checkout := copySandbox(t)
	sandbox := exec.CommandContext(t.Context(), filepath.Join(checkout, "test/sandbox.sh"))
	sandbox.Dir = checkout
	sandbox.Env = []string{testutil.Path(), "DEMO_PROGRAMS=" + filepath.Join(checkout, "bin"), "KUBECONFIG=/nonexistent"}
	sandbox.Stdin = strings.NewReader(`trap 'echo "[exit code $?]"' ERR; curl -fsS "$(grep -o 'http.*' ../page)" >/dev/null` + "\n" + strings.Join(commands(tutorial), ""))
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

	failures := regexp.MustCompile(`\[exit code \d+\]`).FindAllString(output, -1)
	if want := []string{"[exit code 6]", "[exit code 3]"}; !slices.Equal(failures, want) {
		t.Errorf("got failures %q, want %q for the diff and the rollback\n%s", failures, want, output)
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

// copySandbox returns a directory that every user can read, with the sandbox's files and programs.
func copySandbox(t *testing.T) string {
	dir := t.TempDir()
	script := `cp -r --parents test/sandbox.sh test/demo/*.sh test/framework/node/systemctl.sh cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37 "$1"
		install -D "$2/perch" "$1/bin/perch"
		go build -C test -o "$1/bin" ./demo/...
		chmod -R a+rX "$1/.."`
	command := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", dir, buildPerch(t))
	command.Dir = testutil.FindRoot()
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return dir
}
