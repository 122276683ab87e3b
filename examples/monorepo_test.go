package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
)

func TestMonorepo_ChangesSeveralClusters(t *testing.T) {
	perch := findPerch(t)
	clone := gittest.New(t)
	if err := os.CopyFS(clone.Dir, os.DirFS("monorepo")); err != nil {
		t.Fatal(err)
	}
	clone.CommitAll("Add the clusters")
	expectOutput := func(script, want string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), "bash", "-c", script)
		command.Dir = clone.Dir
		command.Env = append(os.Environ(), "PATH="+filepath.Dir(perch)+":"+os.Getenv("PATH"))
		if out, _ := command.CombinedOutput(); !strings.Contains(string(out), want) { // Both commands report a difference in their exit code.
			t.Errorf("the output of %s lacks %q:\n%s", script, want, out)
		}
	}

	clone.ApplyDiff(manual.Blocks(t, "docs/several-clusters.md", "Change several clusters", "diff")[0])
	expectOutput("perch diff", "2 of 2 clusters would change")
	clone.Edit("control-planes/staging/base/kustomization.yaml", "- ../../../components/events\n", "")
	expectOutput(manual.Blocks(t, "docs/several-clusters.md", "Change several clusters", "sh")[0], "\n+    - --event-ttl=2h\n")
}
