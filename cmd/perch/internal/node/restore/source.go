package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
)

// This file reads the snapshot of a restore, and checks that this node can use it.

// rootCAPath is the object in which the controller manager publishes the cluster's CA.
const rootCAPath = "configmaps/kube-system/kube-root-ca.crt"

// readSource writes the snapshot to the directory work.
func (r *Runner) readSource(ctx context.Context, p *plan, work string) (err error) {
	if r.request.Backup != "" {
		p.source, err = r.machine.Backups.Unpack(ctx, r.request.Backup, r.request.Identities, work)
		if errors.As(err, new(*archive.FormatError)) {
			return operator.Refuse("%s: %v; choose another backup from `perch etcd backups`", p.source.Location, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.source.Location, err)
		}
		return nil
	}
	if err := r.machine.Backups.Space.Check(work, 2*p.data.DatabaseSize()); err != nil {
		return err
	}
	path := filepath.Join(work, drill.SnapshotFile)
	if _, statusErr := r.machine.Etcd.Usage(ctx, p.member.Pod); statusErr == nil {
		p.source.Location = "a snapshot of member " + p.name
		_, err = r.machine.Etcd.SaveTemporarySnapshot(ctx, p.member.Pod, path)
	} else {
		p.source.Location = "the database file of member " + p.name + ", which may lack its last writes"
		err = durable.CreateNoSync(path, func(file *os.File) error { return p.data.WriteSnapshot(file) })
	}
	if err == nil {
		err = p.source.VerifySnapshot(path)
	}
	if err == nil && p.isFrozen && p.source.FrozenRevision == 0 {
		err = errors.New("it is not frozen yet, so it may differ from that of the other members")
	}
	if err != nil {
		return fmt.Errorf("read the data of member %s: %w; it was not changed; if the data is lost, restore a backup", p.name, err)
	}
	return nil
}

// checkSource refuses data that this node's control plane could not use.
func (r *Runner) checkSource(_ context.Context, p *plan, work string) error {
	return r.checkContent(p, filepath.Join(work, drill.SnapshotFile))
}

// checkContent checks the version, the CA and the encryption keys of a database. It does not depend on the drill, which may be
// skipped or inconclusive.
func (r *Runner) checkContent(p *plan, path string) error {
	if err := checkVersion(p); err != nil {
		return err
	}
	var ids []string
	err := r.machine.Drills.CheckSnapshot(r.newDrillRequest(p, ""), path, func(key string, value []byte) {
		if key == rootCAPath {
			ids = backup.IdentifyCAs(value[max(0, bytes.Index(value, []byte("-----BEGIN"))):])
		}
	})
	if err := r.checkCA(p, ids); err != nil {
		return err
	}
	switch {
	case err == nil:
		return nil
	case r.request.IgnoresDrill:
		r.Operator.Reportf("Warning: %v.", err)
		return nil
	default:
		return refuseAfterDrill(p, err.Error())
	}
}

func checkVersion(p *plan) error {
	component, _ := controlplane.Find(p.member.Pod, controlplane.Etcd)
	own := component.Version()
	needed, err := version.ParseGeneric(p.source.ClusterVersion)
	if err == nil && own != nil && own.LessThan(version.MajorMinor(needed.Major(), needed.Minor())) {
		return operator.Refuse("the data is from etcd %d.%d, and this node's etcd %s cannot open it; first give Pod %s an image of that version, or choose an older backup",
			needed.Major(), needed.Minor(), own, p.member)
	}
	return nil
}

// checkCA refuses the data of a cluster whose CAs this node does not have. ids identifies the CAs that the snapshot has published.
func (r *Runner) checkCA(p *plan, ids []string) error {
	// An etcd host knows only etcd's CA, which is not among the objects in a snapshot.
	_, _, hasControllers := controlplane.FindAmong(p.manifests.ListPods(), controlplane.ControllerManager)
	switch contents, isHost := p.source.Contents, controlplane.IsEtcdHost(p.manifests.ListPods()); {
	case contents != nil && isHost:
		ids = append(backup.ListEtcdCAs(*contents), contents.Description.Cluster)
	case contents != nil: // A plain snapshot has no description that names its CA.
		ids = []string{contents.Description.Cluster}
	case isHost && !hasControllers:
		ids = nil
	}
	own := r.machine.Backups.ListClusterIDs(p.manifests)
	if len(own) == 0 || len(ids) == 0 || slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(own, id) }) {
		return nil
	}
	if r.request.AcceptsOldCA {
		r.Operator.Reportf("Warning: the data is from a cluster with another CA. This node keeps its certificates. After the restore, update the " +
			"objects that contain the old CA, such as the ConfigMap kube-public/cluster-info.")
		return nil
	}
	return operator.Refuse("%s is from a cluster with another CA, whose kubelets and tokens would not work here; choose a backup of cluster %.8s, "+
		"or restore it on a machine without a control plane as docs/disaster.md describes; if it is from this cluster before a CA rotation, "+
		"add --accept-old-ca", p.source.Location, own[0])
}
