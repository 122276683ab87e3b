//go:build e2e

package fleetcommands

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// test/integration/clusterpolicy tests the effect of these commands.
func TestEnroll_RunsAsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/rollouts.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Set up\n")
	section, _, _ = strings.Cut(section, "\n## ")
	script := "mkdir -p perch/policy perch/grants\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}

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
