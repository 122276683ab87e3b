package examples

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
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
		out := testutil.In(t, clone.Dir, testutil.Path(filepath.Dir(perch))).Run("bash", "-c", script).Output
		if !strings.Contains(out, want) { // Both commands report a difference in their exit code.
			t.Errorf("the output of %s lacks %q:\n%s", script, want, out)
		}
	}

	clone.ApplyDiff(manual.Blocks(t, "docs/several-clusters.md", "Change several clusters", "diff")[0])
	expectOutput("perch diff", "2 of 2 clusters would change")
	clone.Edit("control-planes/staging/base/kustomization.yaml", "- ../../../components/events\n", "")
	expectOutput(manual.Blocks(t, "docs/several-clusters.md", "Change several clusters", "sh")[0], "\n+    - --event-ttl=2h\n")
}
