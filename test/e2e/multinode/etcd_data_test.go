//go:build e2efleet

package multinode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestEtcdData_SurvivesOneLineChanges pushes changes of etcd to three nodes that were adopted with the README's commands.
func TestEtcdData_SurvivesOneLineChanges(t *testing.T) {
	blocks := readAdoptionCommands(t)
	ctx := limit(t, 25*time.Minute)
	a := newAdoption(ctx, t)
	a.runOnLaptop(ctx, ".", blocks[0])
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, blocks[1], "No Pod was restarted.")
	}
	a.awaitCommit(ctx, a.readHead(), time.Minute)
	a.run("dangerous changes are refused", func(t *testing.T) { a.refuseEtcdChanges(ctx, t) })
	a.run("an ordinary change rolls out", func(*testing.T) {
		a.commitEtcdEdit(ctx, addEtcdFlag("--max-snapshots=6"))
		a.runOnLaptop(ctx, "fleet", "perch validate . --since HEAD~1\n"+pushCommand)
		a.awaitCommit(ctx, a.readHead(), 12*time.Minute)
	})
	a.run("the data moves to another disk", func(t *testing.T) { a.moveEtcdData(ctx, t, a.Nodes[0]) })
}

const pushCommand = "git push -q origin main"

func addEtcdFlag(flag string) string { return `s|^    - etcd$|&\n    - ` + flag + `|` }

func setEtcdHostPath(path string) string { return `s|path: /var/lib/etcd$|path: ` + path + `|` }

func (a *adoption) commitEtcdEdit(ctx context.Context, sedScript string) {
	a.t.Helper()
	a.runOnLaptop(ctx, "fleet", fmt.Sprintf("sed -i '%s' base/etcd.yaml; git commit -qam 'Change etcd'", sedScript))
}

// wantRefusal makes a node sync, and checks why it refuses the newest commit.
func (a *adoption) wantRefusal(ctx context.Context, m *cluster.Member, want string) {
	a.t.Helper()
	a.runOnNode(ctx, m, "perch sync --wait > /dev/null 2>&1 || true; perch status -o json || true", `"outcome": "Refused"`, want)
}

func (a *adoption) refuseEtcdChanges(ctx context.Context, t *testing.T) {
	before := a.describeContainers(ctx)
	for _, test := range []struct {
		sedScript, want string
		needsNode       bool
	}{
		{sedScript: addEtcdFlag("--force-new-cluster"), want: "with --force-new-cluster"},
		{sedScript: "s|--data-dir=/var/lib/etcd|--data-dir=/mnt/etcd|", want: "with its data in the Pod's temporary storage"},
		{sedScript: setEtcdHostPath("/var/lib/etcd-2"), want: "with its data in /var/lib/etcd-2"},
		{sedScript: addEtcdFlag("--quota-backend-bytes=8192"), want: "its database already has", needsNode: true},
	} {
		a.commitEtcdEdit(ctx, test.sedScript)
		if !test.needsNode {
			a.runOnLaptop(ctx, "fleet", fmt.Sprintf("if perch validate . --since HEAD~1 > ../report 2>&1; then exit 1; fi; grep -F %q ../report", test.want))
		}
		a.runOnLaptop(ctx, "fleet", pushCommand)
		for _, m := range a.Nodes {
			a.wantRefusal(ctx, m, test.want)
		}
		a.runOnLaptop(ctx, "fleet", "git revert --no-edit HEAD")
	}
	if after := a.describeContainers(ctx); after != before {
		t.Errorf("containers have restarted:\n%s\nbecame\n%s", before, after)
	}
}

// moveEtcdData follows docs/disaster.md on one node.
func (a *adoption) moveEtcdData(ctx context.Context, t *testing.T, m *cluster.Member) {
	newDir := filepath.Join(t.TempDir(), "etcd")
	a.commitEtcdEdit(ctx, setEtcdHostPath(newDir))
	a.runOnLaptop(ctx, "fleet", "perch validate . --since HEAD~1 > ../report 2>&1 || true")
	report, err := os.ReadFile(filepath.Join(a.laptop, "report"))
	if err != nil {
		t.Fatal(err)
	}
	override := regexp.MustCompile(`\{guard: [^}]*\}`).Find(report)
	a.runOnLaptop(ctx, "fleet", fmt.Sprintf("echo 'overrides: [%s]' >> perch.yaml; git commit -qa --amend --no-edit; perch validate . --since HEAD~1; %s", override, pushCommand))
	a.wantRefusal(ctx, m, "there is no WAL in "+newDir)

	d := &disaster{world: a.world}
	d.writes(ctx, "before-the-move")
	recipe := manual.Blocks(d.t, "docs/disaster.md", "Move etcd's data", "sh")[0]
	recipe = strings.ReplaceAll(recipe, "/mnt/fast/etcd", newDir)
	wantMemberIn := func(dir string, isCommitRefused bool) {
		t.Helper()
		a.runOnNode(ctx, m, "cat /etc/kubernetes/manifests/etcd.yaml", "path: "+dir+"\n")
		a.runOnNode(ctx, m, "test -f /etc/kubernetes/manifests/kube-apiserver.yaml")
		a.await(2*time.Minute, "perch check finds all members healthy", func() bool {
			output := a.runOnNode(ctx, m, "perch check || echo CHECK-FAILED")
			hasFailed := strings.Contains(output, "CHECK-FAILED")
			return hasFailed == isCommitRefused && strings.Contains(output, "3 members healthy")
		})
	}

	// The copy fails, and the shell into which the recipe was pasted goes on.
	withoutCopy := strings.Replace(recipe, " cp -aT ", " false ", 1)
	a.runOnNode(ctx, m, "set +e; exec 2>&1\n"+withoutCopy, "there is no WAL in "+newDir)
	wantMemberIn("/var/lib/etcd", true)

	a.runOnNode(ctx, m, recipe)
	wantMemberIn(newDir, false)
	d.has(ctx, "before-the-move", true)

	// The member is now ahead of its old directory, and the other nodes have no copy.
	a.runOnNode(ctx, m, "perch rollback --reason test --wait 2>&1 || true; perch release", "with its data in /var/lib/etcd")
	a.runOnNode(ctx, m, "cat /etc/kubernetes/manifests/etcd.yaml", newDir)
	a.runOnNode(ctx, a.Nodes[1], "perch sync --wait > /dev/null 2>&1 || true; cat /etc/kubernetes/manifests/etcd.yaml", "path: /var/lib/etcd\n")
}
