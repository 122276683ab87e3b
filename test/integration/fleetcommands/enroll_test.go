//go:build e2e

package fleetcommands

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/nodeselect"
)

// test/integration/clusterpolicy tests the effect of these commands.
func TestEnroll_RunsAsDocumented(t *testing.T) {
	script := "mkdir -p perch/policy perch/grants\n" + strings.Join(manual.Blocks(t, "docs/rollouts.md", "Set up", "sh"), "") +
		manual.Blocks(t, "examples/cluster/README.md", "Enroll with Flux", "sh")[0]
	s := newSite(t)
	s.eventually("the default namespace exists", func() bool { return s.Do(t, http.MethodGet, "/api/v1/namespaces/default", nil, nil) == http.StatusOK })
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		s.node(name, nodeselect.Place{})
	}
	shell := exec.CommandContext(t.Context(), "sh", "-e", "-c", script)
	shell.Dir = t.TempDir()
	shell.Env = []string{"PATH=" + s.bin + ":" + os.Getenv("PATH"), "KUBECONFIG=" + s.Kubeconfig(t, "root", adminName)}
	output, err := shell.CombinedOutput()
	if err != nil || !strings.HasSuffix(string(output), "\nenrolled cp-1, cp-2, cp-3\nalready enrolled: cp-1, cp-2, cp-3\n") {
		t.Fatalf("run the documented commands: %v\n%s", err, output)
	}
	for file, want := range map[string]string{"policy/policy.yaml": "kind: ValidatingAdmissionPolicy\n", "grants/grants.yaml": "name: system:node:cp-3\n"} {
		data, err := os.ReadFile(filepath.Join(shell.Dir, "perch", file))
		if err != nil || !strings.Contains(string(data), want) {
			t.Errorf("%s does not contain %q (error: %v)", file, want, err)
		}
	}
}
