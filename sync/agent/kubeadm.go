package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file notices that kubeadm's part of an upgrade was forgotten. CoreDNS, kube-proxy and the RBAC rules then stay
// behind, and two minor versions later kubeadm refuses to run.

const (
	// kubeadmLagTimeout is the time that an operator has for that part.
	kubeadmLagTimeout    = 24 * time.Hour
	kubeadmCheckInterval = time.Hour
	// kubeadmRecheckInterval applies while there is a warning, so that it ends soon after its cause.
	kubeadmRecheckInterval = 5 * time.Minute
)

// kubeadmWatch compares kubeadm's recorded version with the API server.
type kubeadmWatch struct {
	node     Node
	dir      *manifestdir.Dir
	store    *state.Store
	log      logrus.FieldLogger
	warnings *warningSource

	checkedAt time.Time
}

// check compares the versions if that is due.
func (k *kubeadmWatch) check(ctx context.Context) {
	interval := kubeadmCheckInterval
	if len(k.warnings.current) > 0 {
		interval = kubeadmRecheckInterval
	}
	isRecent := time.Since(k.checkedAt).Abs() < interval
	if isRecent || ctx.Err() != nil || k.store.State().InProgress != nil {
		return
	}
	scan, err := k.dir.Scan()
	if err != nil {
		return // The sync reports the error.
	}
	k.checkedAt = time.Now()
	var advice []lifecycle.Advice
	if server := findVersionedAPIServer(scan.Pods()); server != nil {
		lag := k.updateLag(ctx, scan.Pods(), *server)
		if lag.Recorded != "" && time.Since(lag.Since) >= kubeadmLagTimeout {
			advice = append(advice, adviseOnKubeadmLag(lag.Recorded, *server))
		}
	}
	k.warnings.replace(state.NewWarnings(state.WarningUpgrade, advice...))
}

func findVersionedAPIServer(installed render.Manifests) *controlplane.Component {
	for _, manifest := range installed {
		if server, exists := controlplane.Find(manifest.Pod, controlplane.APIServer); exists && server.Version() != nil {
			return &server
		}
	}
	return nil
}

// updateLag returns the current lag, or the zero value. If kubeadm's version cannot be read, the stored one applies.
func (k *kubeadmWatch) updateLag(ctx context.Context, installed render.Manifests, server controlplane.Component) state.KubeadmLag {
	stored := state.ReadKubeadmLag(k.store.Dir())
	recorded, err := k.node.ReadKubeadmVersion(ctx, installed)
	if err != nil {
		k.log.WithError(err).Debug("failed to read kubeadm's version")
		recorded = stored.Recorded
	}
	var lag state.KubeadmLag
	if parsed, err := version.ParseSemantic(recorded); err == nil && (lagsByMinor(parsed, server) || lagsByPatch(parsed, server)) {
		lag = state.KubeadmLag{Recorded: "v" + parsed.String(), Since: state.Now()}
	}
	if lag.Recorded == stored.Recorded && !stored.Since.After(time.Now()) { // The clock may have been set back.
		return stored
	}
	if err := state.SaveKubeadmLag(k.store.Dir(), lag); err != nil {
		k.log.WithError(err).Debug("failed to record kubeadm's version")
	}
	return lag
}

func lagsByMinor(recorded *version.Version, server controlplane.Component) bool {
	effective := server.EffectiveVersion()
	return recorded.Major() == effective.Major() && recorded.Minor() < effective.Minor()
}

// lagsByPatch reports whether kubeadm would give a new node an older patch release. A kubeadm that cannot skip the control
// plane offers no remedy.
func lagsByPatch(recorded *version.Version, server controlplane.Component) bool {
	running := server.Version()
	isSameMinor := recorded.Major() == running.Major() && recorded.Minor() == running.Minor()
	isEmulating := server.EffectiveVersion().Minor() != running.Minor()
	hasRemedy := running.Minor() >= controlplane.MinKubeadmSkipPhasesMinor
	return isSameMinor && !isEmulating && hasRemedy && recorded.Patch() < running.Patch()
}

// adviseOnKubeadmLag returns the command for the running version, or for the minor version after the recorded one, since
// kubeadm cannot skip any.
func adviseOnKubeadmLag(recorded string, server controlplane.Component) lifecycle.Advice {
	parsed := version.MustParseSemantic(recorded)
	next := parsed.Minor() + 1
	problem := fmt.Sprintf("the upgrade to %s is final, but kubeadm-config still has kubernetesVersion %s, so CoreDNS, kube-proxy and the RBAC rules are behind",
		server.EffectiveVersion(), recorded)
	if lagsByPatch(parsed, server) {
		next = parsed.Minor()
		problem = fmt.Sprintf("the API server runs v%s, but kubeadm-config still has kubernetesVersion %s, so kube-proxy is behind, and `kubeadm join` installs that version",
			server.Release(), recorded)
	}
	target := "$(kubeadm version -o short)"
	if server.Version().Minor() == next {
		target = controlplane.KubeadmVersion("v" + server.Release())
	}
	flags := controlplane.KubeadmUnstableFlag(target)
	caution := ""
	if next >= controlplane.MinKubeadmSkipPhasesMinor {
		caution = "; " + controlplane.KubeProxyCaution
		flags = " --skip-phases=control-plane" + flags
	}
	return lifecycle.Advice{
		Problem: problem,
		Fix:     fmt.Sprintf("run `kubeadm upgrade apply %s%s` with kubeadm 1.%d on one control-plane node%s", target, flags, next, caution),
	}
}
