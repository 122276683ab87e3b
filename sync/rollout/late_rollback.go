package rollout

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides whether the node may undo its last update after the confirmation, and begins that rollback. Package agent
// decides whether the API server needs one.

// etcdHealthTimeout is the default of kube-apiserver's --etcd-healthcheck-timeout. With an etcd that is slower, any API server
// fails its probes.
const etcdHealthTimeout = 2 * time.Second

// LateRollback describes the failure for which a confirmed update is rolled back.
type LateRollback struct {
	Pod state.FailingPod
	// WaitingDigest is the revision that was desired before the failure began, and so is no fix for it.
	WaitingDigest string
}

// BeginLateRollback records the last update as a change that is being rolled back, unless CheckLateRollback objects. The
// caller must then call Resume to perform the rollback.
func (r *Rollout) BeginLateRollback(late LateRollback) error {
	t, err := r.planLateRollback(late.Pod)
	if err != nil {
		return err
	}
	scan, err := r.dir.Scan()
	if err != nil {
		return err
	}
	stored := r.store.State()
	update := stored.CurrentUpdate()
	t.Started = state.Now()
	t.Causes = state.FindCauses(stored.Records, t.To)
	t.Attempt = max(stored.Attempt, scan.HighestAttempt())
	t.Overrides = r.store.Ownership().Overrides
	if late.WaitingDigest != t.From.Digest && late.WaitingDigest != t.To.Digest {
		t.WaitingDigest = late.WaitingDigest
	}
	t.Baseline = state.UnhealthyPods{} // A fix that replaces the rollback must not be blamed for these Pods.
	for _, pod := range r.store.LastSync().Pods.Failing {
		if slices.Contains(update.Unchanged, pod.File) {
			t.Baseline[pod.File] = pod.Reason
		}
	}
	reason := fmt.Sprintf("Pod %s began to fail after commit %.12s was confirmed: %s", late.Pod.Pod, update.Commit, late.Pod.Reason)
	t.Rollback = &state.Rollback{Reason: reason, Blamed: true, Check: state.CheckLate, Attempt: t.Attempt, Time: t.Started}
	if err := r.store.ReopenUpdate(t.Clone()); err != nil {
		return err
	}
	r.ledger.RememberChange(t)
	ledger.WithOrigin(r.log, t.To).WithError(errors.New(reason)).Warn("rolling back: the API server keeps crashing with this confirmed revision")
	return nil
}

// CheckLateRollback returns nil if the update that a failing API server counts against may be rolled back. The text of an
// error may be published.
func (r *Rollout) CheckLateRollback(pod state.FailingPod) error {
	_, err := r.planLateRollback(pod)
	return err
}

// planLateRollback returns the change that the last update has made, if that may be rolled back for a failing API server.
func (r *Rollout) planLateRollback(pod state.FailingPod) (*ledger.Change, error) {
	stored := r.store.State()
	if err := checkWayBack(stored, pod); err != nil {
		return nil, err
	}
	back := stored.CurrentUpdate().WayBack
	t := &ledger.Change{Transaction: state.Transaction{
		Kind: state.KindUpdate, Source: state.SourceGit, From: back.From, To: *stored.Confirmed, Adopted: back.Adopted,
	}}
	if r.ledger.LoadManifests(t) != nil {
		return nil, errors.New("the previous revision is no longer on the node")
	}
	if err := r.checkUndoIsSafe(t); err != nil {
		return nil, err
	}
	return t, r.checkNoOperator(t)
}

// checkWayBack returns nil if the stored facts about the last update allow its rollback.
func checkWayBack(stored state.State, pod state.FailingPod) error {
	update := stored.CurrentUpdate()
	switch {
	case stored.FindSuspectUpdate(pod) == nil:
		return errors.New("no commit is suspect")
	case update == nil || update.Tick != pod.Update:
		return errors.New("the node has applied another commit since")
	case slices.Contains(update.Unchanged, pod.File):
		return errors.New("the commit did not change the API server")
	case stored.Facts.Revision(update.Digest).WasRolledBackLate:
		return errors.New("the node has already rolled this revision back once")
	case update.WayBack == nil:
		return errors.New("the node has recorded no way back from the commit")
	case update.WayBack.WasServerUnhealthy:
		return errors.New("the API server was unhealthy before the commit too")
	case update.WayBack.HasBarrier:
		return errors.New("a barrier may be involved, so other nodes may depend on the commit")
	}
	return nil
}

// newWayBack returns what the rollback of a change needs after its confirmation. It returns nil if a part of the change has
// become permanent, because From then no longer shows the whole difference.
func newWayBack(t *ledger.Change, owned state.Ownership) *state.WayBack {
	if len(t.FromSubject.Pods) > 0 {
		return nil
	}
	return &state.WayBack{
		From:               t.From,
		Adopted:            t.Adopted,
		Ownership:          owned,
		HasBarrier:         t.HasBarrier,
		WasServerUnhealthy: t.Baseline[manifestset.FindAPIServerFile(t.FromManifests)] != "",
	}
}

// checkUndoIsSafe returns nil if nothing that the cluster has stored or issued can depend on a change.
func (r *Rollout) checkUndoIsSafe(t *ledger.Change) error {
	before, after := r.store.WithVolumes(t.FromManifests), r.store.WithVolumes(t.Target())
	server := manifestset.FindAPIServer(before)
	if server == nil {
		return errors.New("the node had no API server before the commit")
	}
	change := guard.Change{Before: before, After: after, ReadFile: r.planner.readFile, Node: r.preflight.settings.KubeletConfig}
	if reason := guard.ExplainUnsafeUndo(change); reason != "" {
		return errors.New("the commit " + reason)
	}
	helpers := slices.Concat(listChangedHelpers(before, after), listChangedHelpers(after, before))
	if len(helpers) > 0 && r.mayUseEtcdProxy(*server) {
		return fmt.Errorf("the commit changes Pod %s, which may carry the traffic to etcd", helpers[0])
	}
	if plugins := r.selectPossiblePlugins(helpers, *server); len(plugins) > 0 {
		return fmt.Errorf("the commit changes Pod %s, which may run a KMS plugin", plugins[0])
	}
	return nil
}

// listChangedHelpers returns the Pods of a set with a container outside the control plane that another set lacks in that form.
func listChangedHelpers(set, other render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		counterpart := other.Of(m.File)
		if counterpart == nil {
			return len(describeHelpers(m.Pod)) == 0
		}
		return reflect.DeepEqual(describeHelpers(m.Pod), describeHelpers(counterpart.Pod))
	})
}

// helper is a container outside the control plane, with the volumes that it mounts.
type helper struct {
	container corev1.Container
	volumes   []corev1.Volume
}

func describeHelpers(pod *corev1.Pod) (helpers []helper) {
	components := controlplane.Detect(pod)
	for _, container := range controlplane.LongRunningContainers(pod.Spec) {
		if slices.ContainsFunc(components, func(c controlplane.Component) bool { return c.Container.Name == container.Name }) {
			continue
		}
		volumes := slices.DeleteFunc(slices.Clone(pod.Spec.Volumes), func(volume corev1.Volume) bool {
			return !slices.ContainsFunc(container.VolumeMounts, func(mount corev1.VolumeMount) bool { return mount.Name == volume.Name })
		})
		helpers = append(helpers, helper{container: container, volumes: append([]corev1.Volume{}, volumes...)})
	}
	return helpers
}

// mayUseEtcdProxy reports whether an API server reaches etcd at an address of this node, where no member listens.
func (r *Rollout) mayUseEtcdProxy(server render.Manifest) bool {
	return slices.ContainsFunc(r.listStorage(server), func(s etcd.Storage) bool {
		return s.Member == nil && slices.ContainsFunc(s.Endpoints, controlplane.IsLoopbackURL)
	})
}

// selectPossiblePlugins returns those of some Pods that may serve an API server as a KMS plugin, which includes its own Pod.
func (r *Rollout) selectPossiblePlugins(pods render.Manifests, server render.Manifest) render.Manifests {
	component, _ := controlplane.Find(server.Pod, controlplane.APIServer)
	file := component.Get(controlplane.EncryptionConfigFlag)
	if file == "" {
		return nil
	}
	data, readErr := r.planner.readFile(server, component.Container, file)
	config, parseErr := controlplane.ParseEncryptionConfig(data)
	if readErr != nil || parseErr != nil {
		return pods
	}
	if len(config.KMSSockets()) == 0 {
		return nil
	}
	return manifestset.Union(findPossiblePlugins(pods, server, config.KMSSockets()), manifestset.SelectFiles(pods, []string{server.File}))
}

// checkNoOperator returns an error if a hold or a manual edit shows that a person is at work on what a rollback would write.
func (r *Rollout) checkNoOperator(t *ledger.Change) error {
	holds := r.store.Holds()
	if holds.Node != nil || holds.Maintenance != nil {
		return errors.New("the node is held")
	}
	for _, m := range slices.Concat(t.FromManifests, t.ToManifests) {
		isChanged := !manifestset.Contains(t.FromManifests, m) || !manifestset.Contains(t.Target(), m)
		if _, isHeld := holds.Pods[m.String()]; isHeld && isChanged {
			return fmt.Errorf("the Pod %s is held", m)
		}
	}
	_, editedFiles, err := r.InstalledPods()
	if err != nil {
		return errors.New("the manifests on the node cannot be read")
	}
	if len(editedFiles) > 0 {
		return errors.New("the manifests on the node differ from the commit")
	}
	return nil
}

// CanReadEtcd reports whether each etcd cluster of an API server answers a linearizable read within etcdHealthTimeout, at
// that server's addresses and with its certificates.
func (r *Rollout) CanReadEtcd(ctx context.Context, server render.Manifest) bool {
	return !slices.ContainsFunc(r.listStorage(server), func(s etcd.Storage) bool {
		ctx, cancel := context.WithTimeout(ctx, etcdHealthTimeout)
		defer cancel()
		return !r.preflight.member.HasExternalQuorum(ctx, s)
	})
}

func (r *Rollout) listStorage(server render.Manifest) []etcd.Storage {
	scan, _ := r.dir.Scan() // After an error, no member is known.
	component, _ := controlplane.Find(server.Pod, controlplane.APIServer)
	readFile := func(file string) ([]byte, error) { return r.planner.readFile(server, component.Container, file) }
	return etcd.ListStorage(scan.Pods().ListPods(), component, readFile)
}
