package scripts

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// adoptRecordedNodes replaces the site's repository with the one that perch init writes for three kubeadm nodes.
func (s *site) adoptRecordedNodes() *gittest.Repo {
	s.t.Helper()
	nodes := filepath.Join(testutil.FindRoot(), "cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37")
	s.sh("cd fleet; git rm -qr .; perch init . --from cp-1=" + nodes + "/cp-1 --from cp-2=" + nodes + "/cp-2 --from cp-3=" + nodes + "/cp-3\n" +
		"git add -A; git commit -qm Adopt")
	return &gittest.Repo{T: s.t, Dir: filepath.Join(s.work, "fleet")}
}

func TestEverydayChanges_GiveOneNodeOtherResources(t *testing.T) {
	s := newSite(t, buildPerch(t))
	clone := s.adoptRecordedNodes()
	render := func(node string) string { return s.sh("perch render fleet --node " + node) }
	before := map[string]string{"cp-1": render("cp-1"), "cp-2": render("cp-2"), "cp-3": render("cp-3")}
	clone.ApplyDiff(manual.Blocks(t, "docs/everyday-changes.md", "Give one node other resources", "diff")[0])

	s.sh("cd fleet; git add -A; perch validate . --since HEAD; git commit -qm Enlarge")
	before["cp-3"] = strings.Replace(before["cp-3"], "        cpu: 250m\n", "        cpu: \"2\"\n        memory: 8Gi\n", 1)
	for node, want := range before {
		if got := render(node); got != want {
			t.Errorf("%s has the manifests\n%s\nwant\n%s", node, got, want)
		}
	}
	says(t, render("cp-3"), "memory: 8Gi")

	t.Run("a new node must be given one of the overlays", func(t *testing.T) {
		const add = "cd fleet; perch node add cp-4 --ip 192.0.2.14"
		says(t, s.sh(add+" 2>&1 || true"), "for example in nodeNames, and repeat this command")
		clone.Edit("perch.yaml", "[cp-1, cp-2]", "[cp-1, cp-2, cp-4]")
		s.sh(add)
		says(t, render("cp-4"), "--advertise-address=192.0.2.14", "cpu: 250m")
		s.sh("git -C fleet checkout -q .")
	})
	t.Run("an upgrade reaches the node", func(t *testing.T) {
		s.sh("cd fleet; perch upgrade --to v1.37.9")
		says(t, render("cp-3"), "kube-apiserver:v1.37.9", "memory: 8Gi")
	})
	t.Run("a node that matches both overlays is told the fix", func(t *testing.T) {
		clone.Edit("perch.yaml", "[cp-1, cp-2]", "[cp-1, cp-2, cp-3]")
		says(t, s.sh("perch validate fleet 2>&1 || true"), "is defined twice", "so that no node matches both overlays")
	})
}

// TestEverydayChanges_AreConfirmed in test/e2e/singlenode runs the same recipes on a real node.
func TestEverydayChanges_HardenWithoutWarnings(t *testing.T) {
	s := newSite(t, buildPerch(t))
	clone := s.adoptRecordedNodes()
	for _, heading := range []string{"Add an audit policy", "Write the audit log to a file", "Set a default for Pod Security", "Limit the cipher suites"} {
		diff := manual.Blocks(t, "docs/everyday-changes.md", heading, "diff")[0]
		// The audit policy has started this list.
		clone.ApplyDiff(strings.Replace(diff, "+configMapGenerator:\n+- {name: admission", "+- {name: admission", 1))
		output := s.sh("cd fleet; git add -A; perch validate . --since HEAD 2>&1; git commit -qm Harden")
		says(t, output, "2 warnings (2 not shown)") // The adopted manifests already get those.
	}

	clone.Edit("base/admission.yaml", "[kube-system]", "[]")
	says(t, s.sh("cd fleet; ! perch validate . --since HEAD 2>&1"), "PodSecurityDefault")
}

func TestPullRequests_SignedMergeIsAccepted(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	n.installPod()
	n.sh(`ssh-keygen -q -t ed25519 -N '' -f signer; echo "ada@example.com $(cat signer.pub)" > signers
cd fleet; git config gpg.format ssh; git config user.signingKey ../signer
git commit -q -S --allow-empty -m signed; git push -q origin HEAD:main`)
	n.perch("setup --no-start --allowed-signers signers --url "+n.url, 0, "signed by ada@example.com")
	propose := func(branch string) string {
		return strings.TrimSpace(n.sh("cd fleet; git switch -q -c " + branch + " origin/main; echo text > " + branch +
			"; git add -A; git commit -q -S -m Propose; git rev-parse HEAD"))
	}

	// A merge button creates an unsigned merge of the signed commit.
	n.sh("cd fleet; commit=" + propose("first") + "; git switch -q --detach origin/main; git merge -q --no-ff --no-edit $commit; git push -q origin HEAD:main")
	says(t, n.checkResults(1)["signature"], "fail: ")

	recipe := manual.Blocks(t, "docs/pull-requests.md", "Signed merges", "sh")[0]
	n.sh("cd fleet\n" + strings.Replace(recipe, "REVIEWED_COMMIT", propose("second"), 1))
	says(t, n.checkResults(0)["signature"], "pass: ")
	says(t, n.sh("git -C fleet.git show main:second"), "text")
}

func TestWorkers_RunAPodAsDocumented(t *testing.T) {
	const page, heading = "docs/workers.md", "Run a Pod on workers"
	n := newSetupNode(t, buildSetupTools(t))
	n.write("perch.yaml", strings.Replace(n.read("perch.yaml"), "name: cp-1", "name: worker-1", 1))
	clone := n.adoptRecordedNodes()
	clone.ApplyDiff(manual.Blocks(t, page, heading, "diff")[0])
	// The simulated registry has only a few images.
	clone.Edit("workers/node-exporter.yaml", "quay.io/prometheus/node-exporter:v1.8.2", "example.com/a:1")
	n.sh("cd fleet; git add -A; perch validate . --since HEAD; git commit -qm Export; git push -q origin HEAD:main")

	command := strings.TrimSpace(manual.Blocks(t, page, heading, "sh")[0])
	n.perch(strings.NewReplacer("sudo perch ", "", "https://git.example.com/fleet.git", n.url).Replace(command), 0)
	n.eventually("the Pod is installed", func() bool { return n.read("manifests/node-exporter.yaml") != "" })
	if files := strings.Fields(n.sh("ls manifests")); len(files) != 1 {
		t.Errorf("the worker has the manifests %q, want only that of its overlay", files)
	}
}
