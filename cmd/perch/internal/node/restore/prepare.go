package restore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// kubeletTimeout covers a kubelet that has just been restarted.
const kubeletTimeout = 20 * time.Second

// plan is a restore whose new data is ready.
type plan struct {
	journal   state.Restore
	manifests render.Manifests
	member    render.Manifest
	// name is the name of this node's member.
	name   string
	data   etcd.Data
	source backup.Unpacked
	// known lists all members that the snapshot or this node knows of, and members those of the new cluster.
	known, members []etcd.Member
	// probes holds a result for each of the known members.
	probes []etcd.ProbeResult
	// localRevision is the revision of the data that is replaced, or zero.
	localRevision int64
	drill         temppod.Result
	// isFrozen is true if the source is this member's copy of a cluster that an undo has frozen.
	isFrozen bool
}

// prepare checks the request, and restores the snapshot beside the old data. It stops nothing.
func (r *Runner) prepare(ctx context.Context) (*plan, error) {
	p, err := r.newPlan()
	if err != nil {
		return nil, err
	}
	p.isFrozen = r.request.Undo && r.request.Backup == ""
	r.nameDirectories(ctx, p)
	if err := r.checkKubelet(ctx, p); err != nil {
		return nil, err
	}
	if err := createDataDirs(p.journal, findOwner(p)); err != nil {
		return nil, err
	}
	r.labelDataDirs(p.journal)
	work := filepath.Join(p.journal.DataDir, p.journal.Incoming, "work")
	if err := os.MkdirAll(work, 0o700); err != nil {
		return nil, err
	}
	if r.journal.IsUnfinished() {
		r.Operator.Reportf("Reading and checking the snapshot.")
	} else {
		r.Operator.Reportf("Reading and checking the snapshot. Nothing is stopped yet.")
	}
	steps := []func(context.Context, *plan, string) error{r.readSource, r.checkSource, r.findMembers, r.checkMembers, r.chooseID, r.buildData}
	for _, step := range steps {
		if err := step(ctx, p, work); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// newPlan returns a plan with this node's manifests and directories.
func (r *Runner) newPlan() (p *plan, err error) {
	p = &plan{}
	if p.manifests, p.member, err = r.listManifests(); err != nil {
		return nil, err
	}
	if err := r.checkOnlyManifest(p.manifests, p.member); err != nil {
		return nil, err
	}
	return p, r.locateData(p)
}

// checkKubelet refuses a restore whose temporary Pod cannot run. It does not start the kubelet, which might start an etcd whose
// data the operator has moved away.
func (r *Runner) checkKubelet(ctx context.Context, p *plan) error {
	err := r.Operator.Await(ctx, kubeletTimeout, func() error { return r.machine.Node.CheckRunning(ctx) })
	if err == nil || ctx.Err() != nil {
		return err
	}
	advice := "start it with `" + shell.Join(r.machine.Config.Kubelet.Restart) + "`"
	if p.data.IsEmpty() && exists(filepath.Join(r.dir.Path(), p.member.File)) {
		advice = "first put etcd's data back, or it will start empty, and then " + advice
	}
	return operator.Refuse("a restore needs the kubelet and the container runtime for a temporary Pod: %v; nothing was changed; %s, and run this command again", err, advice)
}

// locateData starts the journal with the directories of the member.
func (r *Runner) locateData(p *plan) error {
	p.data = etcd.LocateData(p.member)
	p.name = p.data.Name
	dataDir, isDataDir := strings.CutSuffix(p.data.DatabaseDir, "/member/snap")
	switch {
	case !isDataDir || p.data.IsOpaque || !controlplane.IsResolved(p.name):
		return operator.Refuse("perch cannot tell from the manifest of Pod %s what its member is called and where it has its data; "+
			"give it a literal --name and a --data-dir in a hostPath volume, or restore it by hand as docs/disaster.md describes", p.member)
	case p.data.ForcesNewCluster:
		return operator.Refuse("Pod %s has --force-new-cluster, which would evict the other members; remove that flag first", p.member)
	}
	p.journal = state.Restore{Phase: state.RestoreBegun, Started: state.Now(), Command: r.request.identify(), DataDir: dataDir}
	if p.data.WALDir != filepath.Join(dataDir, memberDir, "wal") {
		p.journal.WALDir = p.data.WALDir
	}
	if p.journal.WALDir == dataDir || strings.HasPrefix(p.journal.WALDir+"/", filepath.Join(dataDir, memberDir)+"/") {
		return operator.Refuse("the --wal-dir of Pod %s overlaps its other data; restore it by hand as docs/disaster.md describes", p.member)
	}
	return nil
}

// nameDirectories chooses the subdirectories for the new and the old data, and the one to which an undo would return.
func (r *Runner) nameDirectories(ctx context.Context, p *plan) {
	j, last := &p.journal, r.journal
	j.Incoming = newDirName(j.DataDir, stagingPrefix)
	j.Outgoing = newDirName(j.DataDir, keptPrefix)
	j.Original = j.Outgoing
	j.WasServed = last.IsUnfinished() && r.mayHaveServed(ctx, p)
	switch {
	case r.undone != "":
		j.Outgoing = newDirName(j.DataDir, "undone")
		j.Original = r.undone
	case p.isFrozen:
		j.Outgoing = newDirName(j.DataDir, "frozen")
		j.Original = ""
		if last != nil {
			j.Original = last.Original
			j.ConfirmedOff = last.ConfirmedOff
		}
	// The data of an unfinished restore is not the one to return to.
	case last.IsUnfinished() && last.Command != undoCommand && (last.Phase != state.RestoreBegun || last.Original != last.Outgoing):
		j.Outgoing = newDirName(j.DataDir, "abandoned")
		j.Original = last.Original
	}
}

// buildData runs the drill, and then restores the snapshot for the new cluster.
func (r *Runner) buildData(ctx context.Context, p *plan, work string) error {
	request := r.newDrillRequest(p, work)
	if reason := p.explainSkippedDrill(r.request); reason != "" {
		p.drill = temppod.Result{Verdict: temppod.Skipped, Message: reason}
	} else if err := r.runDrill(ctx, p, request); err != nil {
		return err
	}
	r.Operator.Reportf("Restoring the snapshot beside the old data, in a temporary Pod.")
	if err := r.machine.Drills.RestoreSnapshot(ctx, request, p.listRestoreArguments()); err != nil {
		return fmt.Errorf("restore the snapshot: %w; etcd's data was not changed", err)
	}
	restored := filepath.Join(work, drill.RestoredDir, memberDir)
	if p.journal.ClusterID = etcd.ReadClusterID(filepath.Join(restored, "wal")); p.journal.ClusterID == 0 {
		return fmt.Errorf("restore the snapshot: %s has no write-ahead log; etcd's data was not changed", restored)
	}
	if err := stageData(p.journal, restored, findOwner(p)); err != nil {
		return err
	}
	return os.RemoveAll(work)
}

func (r *Runner) newDrillRequest(p *plan, work string) drill.Request {
	return drill.Request{
		Dir:        work,
		SizeBytes:  p.source.SizeBytes,
		Member:     p.member,
		Installed:  p.manifests,
		Etcdutl:    r.machine.Config.Etcd.Etcdutl,
		IsInOutage: true,
		OnWait:     func(reason string) { r.Operator.Reportf("Waiting: %s.", reason) },
	}
}

// explainSkippedDrill returns why data that is known to be good gets no drill in an outage, or "". An API server without a
// quorum hangs, and the kubelet waits for it before it starts each temporary Pod (pkg/kubelet/kubelet.go,
// tryReconcileMirrorPods).
func (p *plan) explainSkippedDrill(request Request) string {
	var own etcd.ProbeResult
	if i := slices.IndexFunc(p.probes, func(probe etcd.ProbeResult) bool { return probe.Name == p.name }); i >= 0 {
		own = p.probes[i]
	}
	switch {
	case p.isFrozen:
		return "this member has just run on the data"
	case own.HasLeader:
		return ""
	case request.Join != "":
		return "the cluster is down, and the first node has checked this snapshot"
	case request.FromMember && own.ClusterID != 0:
		return "the cluster is down, and its member still runs on this data"
	default:
		return ""
	}
}

// runDrill refuses a snapshot that fails the drill.
func (r *Runner) runDrill(ctx context.Context, p *plan, request drill.Request) error {
	r.Operator.Reportf("Running a restore drill with this node's manifests.")
	p.drill = r.machine.Drills.Run(ctx, request)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.drill.Verdict == temppod.Failed && !r.request.IgnoresDrill {
		return refuseAfterDrill(p, p.drill.Message)
	}
	return os.RemoveAll(filepath.Join(request.Dir, drill.DataDir))
}

func refuseAfterDrill(p *plan, message string) error {
	return operator.Refuse("%s has failed the drill: %s; nothing was changed; to restore it anyway, add --ignore-drill", p.source.Location, message)
}

// listRestoreArguments returns the flags of "snapshot restore". With a new token, no member of the old cluster can join the
// new one. With the revision raised and compacted, every client that watches must list again.
func (p *plan) listRestoreArguments() []string {
	self := p.members[slices.IndexFunc(p.members, func(m etcd.Member) bool { return m.Name == p.name })]
	return []string{
		"--name=" + p.name,
		"--initial-advertise-peer-urls=" + strings.Join(self.PeerURLs, ","),
		"--initial-cluster=" + formatMembers(p.members),
		"--initial-cluster-token=perch-" + p.journal.ID,
		"--bump-revision=" + strconv.FormatInt(p.journal.Revision-p.source.Revision, 10),
		"--mark-compacted",
	}
}
