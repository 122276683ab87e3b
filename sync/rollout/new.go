package rollout

import (
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/required"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/rollout/edits"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/rollout/pulls"
	"github.com/perch-gitops/perch/sync/rollout/standins"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/stopgate"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Dependencies holds what a Rollout uses. Every field is required. A safeguard is turned off by the value that its comment names.
type Dependencies struct {
	Dir   *manifestdir.Dir
	Store *state.Store
	Log   logrus.FieldLogger
	// Volumes holds the directories that Pods mount in place of ConfigMaps and Secrets.
	Volumes *volumes.Dir
	// Node may be UncheckedNode.
	Node Node
	// Host may be UnknownHost.
	Host guard.Host
	// NormalPods may be standins.Unsupported, which refuses revisions with stand-ins.
	NormalPods standins.Inspector
	// Leases may be NoLeases.
	Leases Leases
	// Prober may be clusterchecks.NoProber.
	Prober clusterchecks.Prober
	// Mirrors may be NoMirrors or UnknownMirrors.
	Mirrors Mirrors
	// Rehearser may be NoRehearser.
	Rehearser Rehearser
	// Cluster is consulted before etcd or the API server is stopped.
	Cluster stopgate.Cluster
	// Etcd must be etcddata.Disconnected if and only if Cluster.Etcd is nil.
	Etcd etcddata.Member
	// Storage may be keysurvey.Disconnected, with which only an override drops an encryption key.
	Storage keysurvey.Reader
	// Progress may be NoProgress.
	Progress Progress
}

// WithoutChecks returns the dependencies of a node that has neither health checks nor access to etcd or to its peers.
func WithoutChecks(dir *manifestdir.Dir, volumeDir *volumes.Dir, store *state.Store, log logrus.FieldLogger) Dependencies {
	return Dependencies{
		Dir:        dir,
		Store:      store,
		Log:        log,
		Volumes:    volumeDir,
		Node:       UncheckedNode{},
		Host:       UnknownHost{},
		NormalPods: standins.Unsupported{},
		Leases:     NoLeases{},
		Prober:     clusterchecks.NoProber{},
		Mirrors:    UnknownMirrors{},
		Rehearser:  NoRehearser{},
		Etcd:       etcddata.Disconnected{},
		Storage:    keysurvey.Disconnected{},
		Progress:   NoProgress{},
	}
}

// Settings holds the parts of the agent configuration that concern a change.
type Settings struct {
	// KubeletConfig holds the kubelet settings that the guards need.
	KubeletConfig guard.Node
	// ReportDrift keeps edited volumes and the manifests of other tools until a new revision is applied.
	ReportDrift bool
	// UsesSlots is true if the agent is configured to take rollout slots.
	UsesSlots bool
	// SkipRehearsals is true if health.rehearse is false. Rehearse still works.
	SkipRehearsals bool
	// KubeletPullsImages is true if runtime.pullImages is false. Node.Pull then only checks the images.
	KubeletPullsImages bool
	// ForbidEtcdBootstrap refuses every change that could create an etcd cluster; see checkEtcdBootstrapAllowed.
	ForbidEtcdBootstrap bool
	// InterruptAPIServer kills the API server when the manifest of etcd is replaced. If it is nil, a rehearsal decides.
	InterruptAPIServer *bool
	// RestartKubeletCommand, if not empty, is the command that restarts the kubelet; see restartStuckKubelet.
	RestartKubeletCommand []string
	// HealthTimeout is the timeout of a health check. Progress messages omit it if it is zero.
	HealthTimeout time.Duration
	// IsHealthTimeoutSet is true if the operator has chosen HealthTimeout, which no start budget then shortens.
	IsHealthTimeoutSet bool
	// VolumeCheckInterval, if not zero, replaces the interval in which a blocked change checks for missing volumes.
	VolumeCheckInterval time.Duration
}

// Progress receives a description of each step of a change, for display.
type Progress interface {
	ReportStep(step string)
	// ReportActivity receives the steps that the whole fleet may see. It must not block.
	ReportActivity(status.Activity)
}

// NoProgress discards the steps.
type NoProgress struct{}

// ReportStep implements Progress.
func (NoProgress) ReportStep(string) {}

// ReportActivity implements Progress.
func (NoProgress) ReportActivity(status.Activity) {}

// New returns a Rollout. It panics if a dependency is missing, because that would turn a safeguard off.
func New(d Dependencies, s Settings) *Rollout {
	required.Fields(d)
	r := &Rollout{dir: d.Dir, store: d.Store, log: d.Log, node: d.Node, cluster: d.Cluster, ledger: ledger.New(d.Dir, d.Store, d.Log)}
	r.buildComponents(d, s)
	if r.etcd.IsConnected() != (d.Cluster.Etcd != nil) {
		panic("rollout: the quorum and the data of etcd must be checked together")
	}
	gate := stopgate.Gate{Cluster: d.Cluster, Log: d.Log, Sleep: r.waiter.Sleep, ReportProgress: d.Progress.ReportStep}
	gate.ListPods = func() ([]*corev1.Pod, error) {
		scan, err := d.Dir.Scan()
		return scan.Pods().ListPods(), err
	}
	encryption := &encryptionKeeper{
		dir: d.Dir, volumeDir: d.Volumes, store: d.Store, storage: d.Storage, ledger: r.ledger, waiter: r.waiter, log: d.Log,
	}
	r.preflight = &preflight{
		settings: s, dir: d.Dir, store: d.Store, ledger: r.ledger, log: d.Log, node: d.Node, leases: d.Leases, clusterChecks: r.clusterChecks, member: d.Etcd,
		storage: d.Storage, encryption: encryption, volumeDir: d.Volumes, updater: r.updater, host: d.Host,
		planner: r.planner, waiter: r.waiter, gate: gate, etcd: r.etcd, images: r.images, volumes: r.volumes, repairer: r.repairer,
		rehearsals: r.rehearsals, kubelet: r.starts.kubelet, starts: r.starts, skew: r.skew,
		standInChecker: standInChecker{inspector: d.NormalPods},
	}
	r.installer = &installer{
		settings: s, dir: d.Dir, store: d.Store, ledger: r.ledger, log: d.Log, node: d.Node, leases: d.Leases, clusterChecks: r.clusterChecks,
		waiter: r.waiter, gate: gate, etcd: r.etcd, images: r.images, mirrors: r.mirrors, repairer: r.repairer, updater: r.updater, edits: r.edits,
		member: d.Etcd, readFile: r.planner.readFile, host: d.Host, starts: r.starts,
		encryption: encryption,
	}
	return r
}

// buildComponents builds the components that the preflight checks and the installation share. Each depends only on earlier ones.
func (r *Rollout) buildComponents(d Dependencies, s Settings) {
	r.edits = keptEdits{Keeper: edits.NewKeeper(d.Store, d.Volumes, d.Log), dir: d.Dir, ledger: r.ledger}
	r.reserve = &reserve{dir: d.Dir, store: d.Store, ledger: r.ledger, log: d.Log}
	r.planner = &planner{dir: d.Dir, store: d.Store, ledger: r.ledger, edits: r.edits, readFile: newFileReader(d.Store, d.Volumes)}
	r.repairer = upgraderepair.New(d.Dir, d.Store, r.ledger, r.edits.Keeper, d.Log, s.ReportDrift)
	r.volumes = mounts.NewManager(mounts.Config{
		Dir: d.Volumes, ManifestDir: d.Dir, Store: d.Store, Ledger: r.ledger, Edits: r.edits.Keeper, Runtime: d.Node, Log: d.Log,
		ReportDrift: s.ReportDrift, CheckInterval: s.VolumeCheckInterval,
	})
	r.standIns = standins.NewManager(d.Dir, d.Store, r.ledger, r.volumes, d.NormalPods, d.Log)
	r.waiter = newWaiter(d, r.standIns, r.volumes)
	r.clusterChecks = clusterchecks.New(d.Prober, d.Store, r.waiter, d.Log)
	r.images = pulls.NewManager(pulls.Config{
		Dir: d.Dir, Store: d.Store, Ledger: r.ledger, Runtime: d.Node, StandIns: r.standIns, Waiter: r.waiter, Log: d.Log,
		KubeletPullsImages: s.KubeletPullsImages,
	})
	r.etcd = etcddata.NewProtector(d.Etcd, d.Dir, d.Store, r.ledger, r.waiter, d.Log)
	r.mirrors = &MirrorRenewer{client: d.Mirrors, dir: d.Dir, store: d.Store, log: d.Log, ledger: r.ledger, deleted: map[string]*deletedMirror{}}
	r.updater = inPlaceUpdater{log: d.Log, node: d.Node, mirrors: d.Mirrors}
	r.skew = &SkewChecker{kubelet: s.KubeletConfig, cluster: d.Cluster, store: d.Store, ledger: r.ledger, volumes: d.Volumes}
	_, cannotRehearse := d.Rehearser.(NoRehearser)
	r.rehearsals = &rehearsals{rehearser: d.Rehearser, node: d.Node, store: d.Store, log: d.Log, areSkipped: s.SkipRehearsals || cannotRehearse}
	r.rehearsals.longestTimeout = max(s.HealthTimeout, temppod.Timeout)
	r.starts = &startTester{
		rehearsals: r.rehearsals, node: d.Node, store: d.Store, log: d.Log, waiter: r.waiter,
		kubelet:          &kubeletChecker{node: d.Node, store: d.Store, waits: map[string]time.Time{}},
		alwaysInterrupts: s.InterruptAPIServer != nil && *s.InterruptAPIServer,
	}
}

// Dir returns the manifest directory.
func (r *Rollout) Dir() *manifestdir.Dir { return r.dir }

// Cluster returns the access to the rest of the control plane.
func (r *Rollout) Cluster() stopgate.Cluster { return r.cluster }

// Prober returns the component that asks the control-plane endpoint.
func (r *Rollout) Prober() clusterchecks.Prober { return r.clusterChecks.Prober() }

// Images returns the component that pulls images.
func (r *Rollout) Images() *pulls.Manager { return r.images }

// Volumes returns the component that maintains the files of ConfigMaps and Secrets.
func (r *Rollout) Volumes() *mounts.Manager { return r.volumes }

// StandIns returns the component that starts and stops stand-ins.
func (r *Rollout) StandIns() *standins.Manager { return r.standIns }

// Repairer returns the component that repairs upgrades by other tools.
func (r *Rollout) Repairer() upgraderepair.Repairer { return r.repairer }

// Edits returns the component that decides which manual edits are kept.
func (r *Rollout) Edits() *edits.Keeper { return r.edits.Keeper }

// Mirrors returns the component that renews mirror Pods.
func (r *Rollout) Mirrors() *MirrorRenewer { return r.mirrors }

// Skew returns the component that compares this node with the others.
func (r *Rollout) Skew() *SkewChecker { return r.skew }
