package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// rootCAPath is the object in which the controller manager publishes the cluster's CA.
const rootCAPath = "configmaps/kube-system/kube-root-ca.crt"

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
	// sightings holds what answers at the addresses of the known members.
	sightings []etcd.Sighting
	// localRevision is the revision of the data that is replaced, or zero.
	localRevision int64
	drill         temppod.Result
}

// prepare checks the request, and restores the snapshot beside the old data. It stops nothing.
func (r *Runner) prepare(ctx context.Context) (*plan, error) {
	p := &plan{}
	var err error
	if p.manifests, p.member, err = r.listManifests(); err != nil {
		return nil, err
	}
	if err := r.locateData(p); err != nil {
		return nil, err
	}
	work := filepath.Join(p.journal.DataDir, p.journal.Incoming, "work")
	if err := os.MkdirAll(work, 0o700); err != nil {
		return nil, err
	}
	r.Operator.Say("Reading and checking the snapshot. Nothing is stopped yet.")
	steps := []func(context.Context, *plan, string) error{r.readSource, r.checkSource, r.findMembers, r.checkMembers, r.chooseID, r.buildData}
	for _, step := range steps {
		if err := step(ctx, p, work); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// locateData starts the journal with the directories of the member.
func (r *Runner) locateData(p *plan) error {
	p.data = etcd.LocateData(p.member)
	p.name = p.data.Name
	dataDir, isDataDir := strings.CutSuffix(p.data.DatabaseDir, "/member/snap")
	switch {
	case !isDataDir || p.data.IsOpaque || !controlplane.IsResolved(p.name):
		return refuse("perch cannot tell from the manifest of Pod %s what its member is called and where it has its data; "+
			"give it a literal --name and a --data-dir in a hostPath volume, or restore it by hand as docs/disaster.md describes", p.member)
	case p.data.ForcesNewCluster:
		return refuse("Pod %s has --force-new-cluster, which would evict the other members; remove that flag first", p.member)
	}
	p.journal = state.Restore{Started: now(), Command: r.request.identify(), DataDir: dataDir}
	if p.data.WALDir != filepath.Join(dataDir, memberDir, "wal") {
		p.journal.WALDir = p.data.WALDir
	}
	if p.journal.WALDir == dataDir || strings.HasPrefix(p.journal.WALDir+"/", filepath.Join(dataDir, memberDir)+"/") {
		return refuse("the --wal-dir of Pod %s overlaps its other data; restore it by hand as docs/disaster.md describes", p.member)
	}
	p.journal.Incoming = newDirName(dataDir, stagingPrefix)
	p.journal.Outgoing = newDirName(dataDir, "before")
	p.journal.Original = p.journal.Outgoing
	// The data of a restore that has never served is not the one to return to.
	if last := r.journal; last.IsUnfinished() && !last.IsUndo && (last.Phase != state.RestoreBegun || last.Original != last.Outgoing) {
		p.journal.Original = last.Original
		p.journal.Outgoing = newDirName(dataDir, "abandoned")
	}
	return nil
}

// readSource writes the snapshot to the directory work.
func (r *Runner) readSource(ctx context.Context, p *plan, work string) (err error) {
	if !r.request.FromMember {
		p.source, err = r.backups.Unpack(ctx, r.request.Backup, r.request.Identities, work)
		if errors.As(err, new(*archive.FormatError)) {
			return refuse("%s: %v; choose another backup from `perch etcd backups`", p.source.Location, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.source.Location, err)
		}
		return nil
	}
	if err := r.backups.Space.Check(work, 2*p.data.DatabaseSize()); err != nil {
		return err
	}
	path := filepath.Join(work, drill.SnapshotFile)
	if _, statusErr := r.backups.Etcd.Usage(ctx, p.member.Pod); statusErr == nil {
		p.source.Location = "a snapshot of member " + p.name
		_, err = r.backups.Etcd.SaveTemporarySnapshot(ctx, p.member.Pod, path)
	} else {
		p.source.Location = "the database file of member " + p.name + ", which may lack its last writes"
		err = copyDatabase(p.data, path)
	}
	if err == nil {
		err = p.source.VerifySnapshot(path)
	}
	if err != nil {
		return fmt.Errorf("read the data of member %s: %w; nothing was changed; if the data is lost, restore a backup", p.name, err)
	}
	return nil
}

func copyDatabase(data etcd.Data, path string) error {
	snapshot, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(data.WriteSnapshot(snapshot), snapshot.Close())
}

// checkSource refuses data that this node's control plane could not use.
func (r *Runner) checkSource(_ context.Context, p *plan, _ string) error {
	if contents := p.source.Contents; contents != nil {
		if err := r.checkCA(p, []string{contents.Description.Cluster}); err != nil {
			return err
		}
	}
	component, _ := controlplane.Find(p.member.Pod, controlplane.Etcd)
	own := component.Version()
	needed, err := version.ParseGeneric(p.source.ClusterVersion)
	if err == nil && own != nil && own.LessThan(version.MajorMinor(needed.Major(), needed.Minor())) {
		return refuse("the data is from etcd %d.%d, and this node's etcd %s cannot open it; first give Pod %s an image of that version, or choose an older backup",
			needed.Major(), needed.Minor(), own, p.member)
	}
	return nil
}

// checkCA refuses the data of a cluster whose CAs this node does not have.
func (r *Runner) checkCA(p *plan, ids []string) error {
	own := r.backups.ListClusterIDs(p.manifests)
	if len(own) == 0 || len(ids) == 0 || slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(own, id) }) {
		return nil
	}
	return refuse("%s is from a cluster with another CA, whose kubelets and tokens would not work here; choose a backup of cluster %.8s, "+
		"or restore it on a machine without a control plane as docs/disaster.md describes", p.source.Location, own[0])
}

// buildData runs the drill, and then restores the snapshot for the new cluster.
func (r *Runner) buildData(ctx context.Context, p *plan, work string) error {
	runner, release, err := assembly.NewDrillRunner(r.config, r.Log)
	if err != nil {
		return err
	}
	defer release() //nolint:errcheck // It closes only connections.
	request := drill.Request{
		Dir: work, SizeBytes: p.source.SizeBytes, Member: p.member, Installed: p.manifests, Etcdutl: r.config.Etcd.Etcdutl, IsInOutage: true,
	}
	if reason := p.explainSkippedDrill(r.request); reason != "" {
		p.drill = temppod.Result{Verdict: temppod.Skipped, Message: reason}
	} else if err := r.runDrill(ctx, p, runner, request); err != nil {
		return err
	}
	if err := runner.RestoreSnapshot(ctx, request, p.listRestoreArguments()); err != nil {
		return fmt.Errorf("restore the snapshot: %w; nothing was changed", err)
	}
	restored := filepath.Join(work, drill.RestoredDir, memberDir)
	if p.journal.ClusterID = etcd.ReadClusterID(filepath.Join(restored, "wal")); p.journal.ClusterID == 0 {
		return fmt.Errorf("restore the snapshot: %s has no write-ahead log; nothing was changed", restored)
	}
	if err := stageData(p.journal, restored, findOwner(p)); err != nil {
		return err
	}
	return os.RemoveAll(work)
}

// explainSkippedDrill returns why data that is known to be good gets no drill in an outage, or "". An API server without a
// quorum hangs, and the kubelet waits for it before it starts each temporary Pod (pkg/kubelet/kubelet.go,
// tryReconcileMirrorPods).
func (p *plan) explainSkippedDrill(request Request) string {
	var own etcd.Sighting
	if i := slices.IndexFunc(p.sightings, func(seen etcd.Sighting) bool { return seen.Name == p.name }); i >= 0 {
		own = p.sightings[i]
	}
	switch {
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

// runDrill refuses a snapshot that fails the drill, or that belongs to a cluster with another CA.
func (r *Runner) runDrill(ctx context.Context, p *plan, runner *drill.Runner, request drill.Request) error {
	var publishedCAs []string
	request.Visit = func(path string, value []byte) {
		if path == rootCAPath {
			publishedCAs = backup.IdentifyCAs(value[max(0, bytes.Index(value, []byte("-----BEGIN"))):])
		}
	}
	r.Operator.Say("Running a restore drill with this node's manifests.")
	p.drill = runner.Run(ctx, request)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.source.Contents == nil { // A plain snapshot has no description that names its CA.
		if err := r.checkCA(p, publishedCAs); err != nil {
			return err
		}
	}
	if p.drill.Verdict == temppod.Failed && !r.request.IgnoresDrill {
		return refuse("%s has failed the drill: %s; nothing was changed; to restore it anyway, add --ignore-drill", p.source.Location, p.drill.Message)
	}
	return os.RemoveAll(filepath.Join(request.Dir, drill.DataDir))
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

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }
