//go:build e2e

package checkflags

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/built"
)

var update = flag.Bool("update", false, "write the flags of the sandbox's simulated programs")

func TestSandbox_KnowsTheRealFlags(t *testing.T) {
	components, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		want := listFlags(t, filepath.Join(components, "kubernetes", program))
		file := "../../demo/fakekubelet/flags/" + program + ".txt"
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("the flags of %s are outdated; run: go generate -C test ./demo/fakekubelet", program)
		}
	}
}

// listFlags returns the flags that a program logs at startup, one per line. Unlike the help, the log includes hidden and
// deprecated flags (k8s.io/component-base/cli/flag, PrintFlags). The invalid port then ends the program.
func listFlags(t *testing.T, program string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), program, "--v=1", "--secure-port=-1", "--cert-dir="+t.TempDir()) //nolint:gosec // The tests have built it.
	output, err := command.CombinedOutput()
	var flags strings.Builder
	for _, match := range regexp.MustCompile(`\] FLAG: (--[^=]+)=`).FindAllStringSubmatch(string(output), -1) {
		flags.WriteString(match[1] + "\n")
	}
	if flags.Len() == 0 {
		t.Fatalf("%s logged no flags: %v\n%s", program, err, output)
	}
	return flags.String()
}
