package repocmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/state"
)

// newCopiedNode returns a node whose configuration requires signatures, and that is to join at a signed commit before the head.
func newCopiedNode(t *testing.T, settings string) *joinFixture {
	t.Helper()
	f := newJoinFixture(t)
	dir := t.TempDir()
	testutil.Run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", dir+"/key").Want(0)
	writeJoinFile(t, dir+"/signers", "* "+readJoinFile(t, dir+"/key.pub"))
	commit := func() string {
		f.Git("-c", "gpg.format=ssh", "-c", "user.signingKey="+dir+"/key", "commit", "-q", "-S", "--allow-empty", "-am", "Change")
		return f.Head()
	}
	f.CommitAll("Unsigned")
	commit()
	f.Edit("pods/kube-apiserver.yaml", "--advertise-address=192.0.2.13", "--advertise-address=127.0.0.1")
	f.options.commit = commit()
	f.Edit("pods/kube-scheduler.yaml", "--leader-elect=true", "--paused")
	commit()
	url, _ := f.Serve("127.0.0.1")
	f.options.configPath = writeJoinFile(t, dir+"/perch.yaml", fmt.Sprintf(agenttest.Header+`source: {url: %[1]q, verify: {mode: required, allowedSigners: %[2]s/signers}}
state: {dir: %[2]s/state, volumes: %[3]q}
secrets: {identities: [%[4]q]}
%[5]s
`, url, dir, f.options.volumeDir, f.options.identityFiles[0], settings))
	f.options.identityFiles = nil
	return f
}

func (f *joinFixture) readPatch(t *testing.T, pod string) string {
	t.Helper()
	return readJoinFile(t, filepath.Join(f.options.patchDir, pod+"-perch+json.yaml"))
}

func TestPrepareJoin_TakesTheGivenCommit(t *testing.T) {
	for _, digits := range []int{12, 40} {
		f := newCopiedNode(t, "node: {vars: {zone: a}}")
		f.options.commit = f.options.commit[:digits]
		if result := f.prepare(t); !strings.Contains(fmt.Sprint(result.Notes), "node.vars") || len(result.Volumes) != 2 {
			t.Errorf("the result is %+v", result)
		}
		if strings.Contains(f.readPatch(t, "kube-scheduler"), "--paused") {
			t.Error("the node would join at the head")
		}
	}
}

func TestPrepareJoin_RefusesACopiedConfigurationOrItsCommit(t *testing.T) {
	for _, c := range []struct{ settings, commit, want string }{
		{"node: {name: cp-1}", "HEAD~", "line 6: node.name"},
		{"kubelet: {nodeIP: 203.0.113.11}", "HEAD~", "kubelet.nodeIP"},
		{"notifications: [{urlFile: /missing/url}]", "HEAD~", "/missing/url"},
		{"", "HEAD~2", "which this machine does not have"},
		{"", "HEAD~3", "signature"},
		{"", strings.Repeat("a", 40), "was not found"},
	} {
		t.Run(c.want, func(t *testing.T) {
			f := newCopiedNode(t, c.settings)
			f.options.commit = f.Git("rev-parse", c.commit)
			_, err := f.options.run(t.Context(), "")
			gittest.AssertErrorContains(t, err, c.want, "nothing was written")
			if written, err := os.ReadDir(f.root); err != nil || len(written) > 0 {
				t.Errorf("got files %v, %v, want none", written, err)
			}
		})
	}
}

func TestPrepareJoin_SetsTheStateOfAStoppedAgentAside(t *testing.T) {
	f := newCopiedNode(t, "")
	dir := filepath.Join(filepath.Dir(f.options.configPath), "state")
	store, err := state.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.options.run(t.Context(), "")
	gittest.AssertErrorContains(t, err, "the agent is running")
	hold := func(holds *state.Holds) { holds.Node = &state.Hold{Reason: "restore"} }
	if err := errors.Join(store.Save(state.State{Confirmed: &state.Origin{Digest: "old"}}), state.UpdateHolds(dir, hold), store.Close()); err != nil {
		t.Fatal(err)
	}
	first, second := f.prepare(t), f.prepare(t)
	if stored, err := state.Read(dir); err != nil || stored.Confirmed != nil || state.ReadHolds(dir, "").Node != nil {
		t.Errorf("the node still has a hold, or the revision %v: %v", stored.Confirmed, err)
	}
	if len(first.Actions) != 1 || len(second.Actions) != 0 {
		t.Errorf("the actions are %q, and then %q", first.Actions, second.Actions)
	}
}

func TestPrepareJoin_ChoosesTheMemberList(t *testing.T) {
	const one, two, three = "cp-1=https://192.0.2.11:2380", "cp-2=https://192.0.2.12:2380", "cp-3=https://192.0.2.13:2380"
	for _, c := range []struct {
		node              string
		members           []string
		want, wantWarning string
		// wantFlags counts the membership flags. Those of Git include the state that the graceful component appends.
		wantFlags int
	}{
		{"cp-1", []string{two, three}, one + "," + two + "," + three, "restarts this node's etcd once", 2},
		{"cp-3", []string{two, one}, one + "," + two + "," + three, "[]", 3},
		{"cp-2", nil, one + "," + two, "lacks cp-3", 3},
	} {
		f := newJoinFixture(t)
		f.Repo = newNodeRepository(t, "1.37")
		f.options.node.Name = c.node
		f.options.members = c.members
		warnings := f.prepare(t).Warnings
		patch := f.readPatch(t, "etcd")
		hasFlags := strings.Contains(patch, `"--initial-cluster=`+c.want+`"`) && strings.Contains(patch, "--initial-cluster-state=existing")
		if !hasFlags || strings.Count(patch, "--initial-cluster") != c.wantFlags || len(warnings) > 1 || !strings.Contains(fmt.Sprint(warnings), c.wantWarning) {
			t.Errorf("%s has the warnings %q, and the patch\n%s", c.node, warnings, patch)
		}
	}
}
