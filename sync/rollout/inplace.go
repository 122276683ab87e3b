package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
)

// inPlaceUpdater decides whether the kubelet can keep a Pod of which only images change.
type inPlaceUpdater struct {
	log     logrus.FieldLogger
	node    Node
	mirrors Mirrors
}

// findUpdatableUID returns the UID of the running Pod if it can be updated in place. An empty result means that the Pod
// is replaced, which always works but takes longer.
func (u inPlaceUpdater) findUpdatableUID(ctx context.Context, in installation, change manifestdir.Change) string {
	if in.unobservableErr != nil || !change.CanUpdateInPlace() {
		return ""
	}
	uid, err := u.resolveUpdatableUID(ctx, in.Policy(), change)
	if err != nil {
		u.log.WithError(err).WithField("pod", change.Pod()).Info("only images change, but the Pod cannot be updated in place; replacing it")
	}
	return uid
}

// resolveUpdatableUID returns the UID of the running Pod for a change of only images, or the reason why this node cannot
// update the Pod in place. Apply and Preview share it, so that a preview shows the real downtime.
func (u inPlaceUpdater) resolveUpdatableUID(ctx context.Context, p ledger.Policy, change manifestdir.Change) (string, error) {
	if !p.CanUpdateInPlace {
		return "", errors.New("a drift repair or a revert always replaces the Pod")
	}
	if err := u.checkSidecarsUpdatable(ctx, change); err != nil {
		return "", err
	}
	uid, err := u.node.UpdatableUID(ctx, *change.Old)
	if err != nil {
		return "", err
	}
	if err := u.mirrors.CheckRenewable(); err != nil {
		return "", fmt.Errorf("the mirror Pod could not be renewed: %w", err)
	}
	return uid, nil
}

// checkSidecarsUpdatable returns an error if a change affects the image of a sidecar and the kubelet may ignore that.
// Kubelets restart such a sidecar since 1.32 (pkg/kubelet/kuberuntime/kuberuntime_container.go,
// computeInitContainerActions).
func (u inPlaceUpdater) checkSidecarsUpdatable(ctx context.Context, change manifestdir.Change) error {
	for i, sidecar := range change.New.Pod.Spec.InitContainers {
		if sidecar.Image == change.Old.Pod.Spec.InitContainers[i].Image {
			continue
		}
		text, _ := u.node.KubeletVersion(ctx) // An unknown version fails to parse.
		v, err := version.ParseMajorMinor(text)
		if err != nil {
			return fmt.Errorf("the kubelet's version is unknown, and kubelets before 1.32 do not restart sidecar %s for a new image", sidecar.Name)
		}
		if v.LessThan(version.MajorMinor(1, 32)) {
			return fmt.Errorf("kubelet %s does not restart sidecar %s for a new image; this requires kubelet 1.32 or later", text, sidecar.Name)
		}
	}
	return nil
}

// findInPlaceBlockers returns, by file name, why Pods of which only images change would be replaced anyway.
func (u inPlaceUpdater) findInPlaceBlockers(ctx context.Context, p *plan) map[string]error {
	blockers := map[string]error{}
	for _, change := range p.changes {
		if !change.CanUpdateInPlace() {
			continue
		}
		if _, err := u.resolveUpdatableUID(ctx, p.policy(), change); err != nil {
			blockers[change.File] = err
		}
	}
	return blockers
}
