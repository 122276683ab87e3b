//go:build e2e

package etcdmembers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// This file pastes the manual recipe of docs/disaster.md into a shell that, like an operator's, continues after an error.

// recipeNode is a member whose data directory is a mount point. The test starts and stops it in place of a kubelet.
type recipeNode struct {
	*member
	root string
}

func newRecipeNode(t *testing.T, versions ...string) recipeNode {
	c := prepared(t, versions...)
	n := recipeNode{member: c.members[0], root: t.TempDir()}
	err := errors.Join(os.Mkdir(n.data(), 0o700), os.Mkdir(filepath.Dir(n.manifestFile()), 0o700), os.WriteFile(n.manifestFile(), nil, 0o600))
	if err = errors.Join(err, syscall.Mount(n.data(), n.data(), "", syscall.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(n.data(), syscall.MNT_DETACH) })
	for _, m := range c.members {
		m.start(t)
	}
	n.ready(t)
	return n
}

func (n recipeNode) manifestFile() string { return filepath.Join(n.root, "kubelet", "etcd.yaml") }

// paste runs the recipe with the given revision bump.
func (n recipeNode) paste(t *testing.T, bump string) {
	t.Helper()
	blocks := manual.Blocks(t, "docs/disaster.md", "Restore without perch", "sh")
	script := regexp.MustCompile(`MEMBERS=\S+`).ReplaceAllString(blocks[0]+blocks[1], "MEMBERS=cp-1="+n.peerURL())
	n.runScript(t, strings.NewReplacer(
		"BUMP=1000000000", "BUMP="+bump, "/var/lib/etcd", n.data(), "/etc/kubernetes/manifests", filepath.Dir(n.manifestFile()), "/root", n.root,
		"https://$ADDRESS:2380", n.peerURL(), "2380|6443", fmt.Sprint(n.peer),
	).Replace(script)+"\ntrue")
}

func (n recipeNode) runScript(t *testing.T, script string) {
	t.Helper()
	t.Log(testutil.In(t, "", testutil.Path(filepath.Join(n.cluster.cache, "etcd-3.7"))).Run("bash", "-c", script).Want(0))
}

func (n recipeNode) hasManifest() bool {
	_, err := os.Stat(n.manifestFile())
	return err == nil
}

// restore pastes the recipe, starts the member, and disarms its alarms. The result must be a new cluster that accepts
// writes, and whose revision has not gone back.
func (n recipeNode) restore(t *testing.T, bump string) {
	t.Helper()
	before := n.status(t).Header
	n.stop(t)
	n.paste(t, bump)
	if !n.hasManifest() {
		t.Fatal("the manifests were not put back")
	}
	n.start(t)
	n.ready(t)
	n.runScript(t, "cd "+n.cluster.authority.dir+" && etcdctl --endpoints "+n.url()+" --cacert ca.crt --cert server.crt --key server.key alarm disarm")
	if after := n.status(t).Header; after.ClusterId == before.ClusterId || after.MemberId == before.MemberId || after.Revision <= before.Revision {
		t.Errorf("the header was %v and is %v, want other IDs and a higher revision", before, after)
	}
	n.put(t, "probe", "no alarm is active")
}

func (n recipeNode) raiseAlarm(t *testing.T) {
	t.Helper()
	request := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: n.status(t).Header.MemberId, Alarm: pb.AlarmType_NOSPACE}
	n.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, request)
		return err
	})
}

func (n recipeNode) wantValue(t *testing.T, want string) {
	t.Helper()
	if got := n.get(t, "key"); got != want {
		t.Errorf("the value is %q, want %q", got, want)
	}
}

func TestRecipe_RestoreASnapshot(t *testing.T) {
	n := newRecipeNode(t, "3.7")
	n.put(t, "key", "in the snapshot")
	n.raiseAlarm(t)
	taken, err := n.cluster.perch().Snapshot(t.Context(), n.pod(), func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	snapshot := filepath.Join(n.root, "snapshot.db")
	if err := os.Rename(taken, snapshot); err != nil {
		t.Fatal(err)
	}
	n.restore(t, "1000000000")
	n.wantValue(t, "in the snapshot")
	n.put(t, "key", "after the restore")
	n.restore(t, "2000000000")
	n.wantValue(t, "in the snapshot")

	wantNoEffect := func(t *testing.T, bump string) {
		n.put(t, "key", "current")
		n.stop(t)
		n.paste(t, bump)
		if n.hasManifest() {
			t.Error("the manifests were put back after a failed restore")
		}
		n.start(t)
		n.ready(t)
		n.wantValue(t, "current")
	}
	t.Run("the bump of an earlier restore is refused", func(t *testing.T) { wantNoEffect(t, "1000000000") })
	t.Run("a damaged snapshot changes nothing", func(t *testing.T) {
		if err := os.Truncate(snapshot, 8192); err != nil {
			t.Fatal(err)
		}
		wantNoEffect(t, "3000000000")
	})
}
