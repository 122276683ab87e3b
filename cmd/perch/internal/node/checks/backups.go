package checks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

func checkBackups(ctx context.Context, n *Node) Result {
	problems := checkBackupEndpoints(n.Config) // A node without a member may still restore from its destinations.
	member, err := etcd.SelectMember(n.installed)
	if errors.Is(err, etcd.ErrExternal) {
		if described := temppod.DescribeEtcdImage(n.Config.Etcd.Image); described != nil { // checkEtcd reports a missing image.
			member = described[0]
		}
	} else if errors.Is(err, etcd.ErrSeveralMembers) {
		return combine(append(problems, warn(err.Error(), "rename the Pod in the repository")), Result{})
	} else if err != nil {
		return combine(problems, skip(err.Error()))
	}
	c := n.Config
	client := c.NewEtcd(etcd.Config{})
	if client == nil {
		return combine(problems, skip("the agent configuration disables access to etcd"))
	}
	if c.Backup.Schedule == "" {
		problems = append(problems, warn("this node takes no scheduled backups",
			fmt.Sprintf("add `backup: {schedule: %q}` to %s", backup.RecommendedSchedule, n.options.ConfigPath)))
	}
	problems = slices.Concat(problems, n.checkSnapshotAccess(ctx, client), n.checkRestoreTool(member), n.checkBackupDirectories(ctx))
	record := state.ReadBackups(c.State.Dir)
	for _, a := range c.Backup.Advise(record) {
		problems = append(problems, warn(a.Describe(), a.Fix))
	}
	if record.Times().Backup.IsZero() {
		return combine(problems, pass("scheduled; none has been taken yet"))
	}
	return combine(problems, pass("%s", explain.DescribeBackups(record.Times(), time.Now())))
}

// checkSnapshotAccess reports an etcd that denies snapshots. checkEtcd reports one that does not respond.
func (n *Node) checkSnapshotAccess(ctx context.Context, client *etcd.Client) []Result {
	isExternal := etcd.IsExternal(n.installed)
	if isExternal && n.Config.Backup.Schedule == "" { // Only a node with a member also takes snapshots before changes.
		return nil
	}
	status, err := client.NodeStatus(ctx, n.installed, volumes.New(n.Config.State.Volumes))
	if err == nil {
		err = status.CheckSnapshotAccess(ctx)
	}
	denial, isDenied := errors.AsType[*etcd.AuthError](err)
	if !isDenied {
		return nil
	}
	fix := denial.Fix()
	if isExternal {
		fix += "; if this etcd is backed up in another way, remove backup.schedule from " + n.options.ConfigPath
	}
	return []Result{fail(denial.Problem(), fix)}
}

// checkRestoreTool finds out before an outage whether this node could restore a backup.
func (n *Node) checkRestoreTool(member render.Manifest) []Result {
	if path := n.Config.Etcd.Etcdutl; path != "" {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o100 == 0 {
			return []Result{warn("etcd.etcdutl: "+path+" is not an executable file", etcd.RestoreToolFix)}
		}
		return nil
	}
	component, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	if _, err := etcd.FindRestoreTool(component); err != nil {
		return []Result{warn(err.Error()+", so this node can neither drill nor restore a backup", etcd.RestoreToolFix)}
	}
	return nil
}

// checkBackupDirectories reports the destinations that the service cannot write to.
func (n *Node) checkBackupDirectories(ctx context.Context) (problems []Result) {
	checkWritable := func(string) error { return nil }
	if n.unit != nil && len(n.Config.Backup.Destinations) > 0 {
		checkWritable = config.NewServiceWriteCheck(ctx)
	}
	for _, destination := range n.Config.Backup.Destinations {
		dir := destination.String()
		if destination.Directory == "" {
			continue
		}
		found, err := store.WatchCall(ctx, dir, store.ResponseTimeout, func() ([]Result, error) {
			return n.checkBackupDirectory(dir, checkWritable), nil
		})
		if err != nil {
			found = []Result{warn("the destination "+dir+" does not respond", "check its server, or mount it again")}
		}
		problems = append(problems, found...)
	}
	return problems
}

func (n *Node) checkBackupDirectory(dir string, checkWritable func(string) error) (problems []Result) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		problems = append(problems, warn("the destination "+dir+" is not a directory", "create or mount it"))
	}
	_ = unix.Statfs(dir, new(unix.Statfs_t)) // Unlike a stat, which NFS may answer from its cache, this hangs with the server.
	switch err := checkWritable(dir); {
	case errors.Is(err, unix.EACCES) && !n.willHaveAccess():
		problems = append(problems, warn("the destination "+dir+" is owned by another user and not writable by the agent", "let root own it"))
	case errors.Is(err, unix.EROFS):
		// With the dash, the agent also starts while a share is missing.
		problems = append(problems, warn("the destination "+dir+" is read-only for the agent",
			"run `systemctl edit perch`, add ReadWritePaths=-"+dir+" under [Service], then run `systemctl restart perch`"))
	}
	return problems
}
