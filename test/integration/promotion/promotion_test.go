//go:build e2e

package promotion

import (
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/apiserver"
)

const (
	component = "components/hardening/kustomization.yaml"
	scheduler = "kube-scheduler.yaml"
)

// cluster is an API server with one agent, which writes manifests that no kubelet reads.
type cluster struct {
	kubeconfig, manifests string
}

func startCluster(t *testing.T, perch, source string) cluster {
	t.Helper()
	api := apiserver.Start(t, apiserver.Options{})
	dir := t.TempDir()
	c := cluster{kubeconfig: api.Kubeconfig(t, "root", pkix.Name{CommonName: "root", Organization: []string{"system:masters"}}), manifests: dir + "/manifests"}
	node := map[string]any{
		"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": "cp-1"},
		"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}},
	}
	if code := api.Do(t, http.MethodPost, "/api/v1/nodes", node, nil); code != http.StatusCreated {
		t.Fatalf("create the Node: status %d", code)
	}
	testutil.Run(t, perch, "fleet", "enroll", "cp-1", "--kubeconfig", c.kubeconfig).Want(0)
	identity := api.Kubeconfig(t, "agent", pkix.Name{CommonName: "perch:node:cp-1", Organization: []string{"perch:nodes"}})
	config := agenttest.WriteConfig(t, dir, `source: {`+source+`, schedule: "@every 1s"}`, "kubernetes: {kubeconfig: "+identity+"}")
	// The first sync registers the node, without which `perch fleet wait` finds no fleet.
	testutil.Run(t, perch, "once", "--config", config).Want(0)
	agenttest.Run(t, config)
	return c
}

func (c cluster) expect(t *testing.T, file, text string) {
	t.Helper()
	if data, err := os.ReadFile(filepath.Join(c.manifests, file)); !strings.Contains(string(data), text) {
		t.Fatalf("%s lacks %q: %v\n%s", file, text, err, data)
	}
}

func TestPromotion_ThroughStaging(t *testing.T) {
	perch := agenttest.Perch()
	origin := gittest.New(t)
	if err := os.CopyFS(origin.Dir, os.DirFS("../../../examples/monorepo")); err != nil {
		t.Fatal(err)
	}
	origin.CommitAll("Add the clusters")
	origin.Git("branch", "production")
	url, _ := origin.Serve("127.0.0.1")
	staging := startCluster(t, perch, fmt.Sprintf("url: %q, path: control-planes/staging", url))
	production := startCluster(t, perch, fmt.Sprintf("url: %q, path: control-planes/production, ref: production", url))

	t.Setenv("PRODUCTION_SKIP", "cp-2,cp-3") // The example lists three nodes, of which this test starts one.

	// run runs a command in a new clone, as a pipeline would.
	run := func(t *testing.T, wantCode int, wantText, script string, cloneFlags ...string) {
		t.Helper()
		clone := t.TempDir()
		origin.Git(append([]string{"clone", "-q", "file://" + origin.Dir, clone}, cloneFlags...)...)
		testutil.In(t, clone, testutil.Path(filepath.Dir(perch)), "SOAK=2s", "STAGING_KUBECONFIG="+staging.kubeconfig, "PRODUCTION_KUBECONFIG="+production.kubeconfig).
			Run("bash", "-c", script).Want(wantCode, wantText)
	}
	const waitForStaging = `perch fleet wait --kubeconfig "$STAGING_KUBECONFIG" --timeout 5m`
	expectPromoted := func(t *testing.T, want string) {
		t.Helper()
		if got := origin.Git("rev-parse", "production"); got != want {
			t.Fatalf("production is at %s, want %s", got, want)
		}
	}
	var promoted string

	t.Run("a shared change reaches production only by promotion", func(t *testing.T) {
		origin.Edit(component, "--profiling=false", "--v=2")
		change := origin.CommitAll("Change a shared component")
		promoted = origin.Commit("apps/web/notes.txt", "1")
		run(t, 0, "commit "+change[:12]+" (the last change to this cluster as of "+promoted[:12]+") runs on 1 of 1", waitForStaging)
		staging.expect(t, scheduler, "--v=2")
		production.expect(t, scheduler, "--profiling=false")
		run(t, 1, "git fetch --unshallow", waitForStaging, "--depth=1")
		run(t, 0, "runs on 1 of 1", "./promote.sh HEAD")
		production.expect(t, scheduler, "--v=2")
		expectPromoted(t, promoted)
		run(t, 4, "add `--skip cp-2,cp-3`", "PRODUCTION_SKIP= ./promote.sh HEAD")
	})
	t.Run("an unrelated commit does not promote one that staging has refused", func(t *testing.T) {
		origin.Edit(component, "/spec/containers/0", "/spec/containers/7")
		bad := origin.CommitAll("Break a shared component")
		origin.Commit("apps/web/notes.txt", "2")
		run(t, 4, bad, "./promote.sh HEAD")
		expectPromoted(t, promoted)
		origin.Git("revert", "--no-edit", bad)
	})
	t.Run("a commit that staging has left behind is not promoted", func(t *testing.T) {
		origin.Edit(component, "--v=2", "--v=3")
		overtaken := origin.CommitAll("Change it again")
		origin.Edit(component, "--v=3", "--v=4")
		promoted = origin.CommitAll("Correct it")
		run(t, 0, "runs on 1 of 1", waitForStaging)
		run(t, 0, "Staging already runs a later change", "./promote.sh "+overtaken)
		production.expect(t, scheduler, "--v=2")
	})
	t.Run("an upgrade of staging leaves production alone", func(t *testing.T) {
		testutil.Run(t, perch, "upgrade", filepath.Join(origin.Dir, "control-planes/staging"), "--to", "v1.36.4").Want(0)
		promoted = origin.CommitAll("Upgrade staging\n\nBarrier: true")
		run(t, 0, "runs on 1 of 1", "./promote.sh HEAD")
		expectPromoted(t, promoted)
		staging.expect(t, scheduler, "v1.36.4")
		production.expect(t, scheduler, "v1.36.3")
		production.expect(t, scheduler, "--v=4")
	})
	t.Run("production does not rise above staging", func(t *testing.T) {
		upgrade := func(version string) string {
			testutil.Run(t, perch, "upgrade", filepath.Join(origin.Dir, "control-planes/production"), "--to", version).Want(0)
			return origin.CommitAll("Upgrade production")
		}
		upgrade("v1.36.5")
		run(t, 4, "kube-scheduler would rise to 1.36.5, but control-planes/staging runs 1.36.4", "./promote.sh HEAD")
		expectPromoted(t, promoted)
		origin.Revert()
		promoted = upgrade("v1.36.4")
		run(t, 0, "cluster: path control-planes/production", "./promote.sh HEAD")
		expectPromoted(t, promoted)
	})
	t.Run("a cluster with another name has its own branch", func(t *testing.T) {
		origin.Git("checkout", "-q", "-b", "edge")
		const dir = "control-planes/edge"
		if err := os.CopyFS(filepath.Join(origin.Dir, dir), os.DirFS(filepath.Join(origin.Dir, "control-planes/production"))); err != nil {
			t.Fatal(err)
		}
		origin.CommitAll("Add a cluster")
		origin.Git("checkout", "-q", "-B", "main")
		edge := startCluster(t, perch, fmt.Sprintf("url: %q, path: %s, ref: edge", url, dir))
		origin.Edit(component, "--v=4", "--v=5")
		origin.CommitAll("Change a shared component")
		run(t, 0, "runs on 1 of 1", "PRODUCTION_KUBECONFIG="+edge.kubeconfig+" ./promote.sh HEAD edge")
		edge.expect(t, scheduler, "--v=5")
		expectPromoted(t, promoted)
		run(t, 0, "[production]", `echo "[$(./promote.sh --pending HEAD edge production)]"`)
	})
	t.Run("commands refuse the other cluster", func(t *testing.T) {
		const refusal = "do not follow the path control-planes/production"
		run(t, 2, refusal, "cd control-planes/production/base && "+waitForStaging)
		run(t, 2, refusal, `perch fleet pause --reason test --path control-planes/production --kubeconfig "$STAGING_KUBECONFIG"`)
		run(t, 0, "control-planes/staging", `perch fleet status --kubeconfig "$STAGING_KUBECONFIG" > out && ! grep Paused out && cat out`)
	})
}
