package rehearsal

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks an etcd member by running it alone on an empty directory. The temporary API server has another etcd.

// memberChecks lists the checks of a member in the order in which they are reported.
var memberChecks = []check{etcdStartCheck, probesCheck, etcdAuthenticationCheck}

// member is an etcd member with the temporary Pod that stands for it.
type member struct {
	temppod.Component
	// pod is nil if err explains why there is none.
	pod *temppod.Pod
	err error
}

// planMembers returns the incoming members, whose Pods have not been started.
func (r *Rehearser) planMembers(change Change) (members []member) {
	if r.Cluster == nil {
		return nil
	}
	for _, component := range listComponents(change.Incoming, controlplane.Etcd) {
		members = append(members, r.newMember(component, change))
	}
	return members
}

func (r *Rehearser) newMember(component temppod.Component, change Change) member {
	if change.isOverridden(CheckEtcdStart) {
		return member{Component: component, err: temppod.NewVerdictError(temppod.Skipped, "the fleet file overrides %s", CheckEtcdStart)}
	}
	pod, err := r.NewEtcd(component, r.newEnvironment(change, nil))
	if err != nil {
		return member{Component: component, err: temppod.NewVerdictError(temppod.Skipped, "etcd is not started: %v", err)}
	}
	return member{Component: component, pod: pod}
}

func listMemberPods(members []member) (pods []*temppod.Pod) {
	for _, m := range members {
		if m.pod != nil {
			pods = append(pods, m.pod)
		}
	}
	return pods
}

// checkMember adds the checks of a started member to its result. It repeats a failure with the current member, if there is one.
func (r *Rehearser) checkMember(ctx context.Context, lock *manifestdir.RehearsalLock, change Change, next member, results Results) {
	found := r.probeMember(ctx, next)
	if next.pod != nil && next.pod.Result.HasLowMemoryLimit {
		results.addMemoryFailure(*next.pod.Result)
		return
	}
	results.noteStart(next.Manifest.String(), found[CheckEtcdStart])
	installed := listComponents(change.Installed, controlplane.Etcd)
	i := slices.IndexFunc(installed, func(current temppod.Component) bool { return current.Manifest.String() == next.Manifest.String() })
	if i < 0 && len(installed) == 1 && change.Resulting.Of(installed[0].Manifest.File) == nil { // The Pod is renamed.
		i = 0
	}
	switch {
	case found[CheckEtcdStart] != nil:
	case i < 0:
		found[CheckEtcdAuthentication] = temppod.NewVerdictError(temppod.Skipped, "the member is new on this node")
	default:
		found[CheckEtcdAuthentication] = compareAuthentication(installed[i].Component, next.pod.Listeners)
	}
	var baseline outcomes
	for _, check := range memberChecks {
		outcome := found[check.name]
		needsBaseline := isFailure(outcome) && i >= 0 && check.name != CheckEtcdAuthentication
		switch {
		case change.isOverridden(check.name):
			outcome = errOverridden
		case needsBaseline:
			if baseline == nil {
				baseline = r.probeCurrentMember(ctx, lock, change, installed[i])
			}
			if excuse := change.excuseFailure(outcome, baseline[check.name]); excuse != nil {
				outcome = excuse
			}
		}
		results.addCheck(next.Manifest.String(), check, outcome)
	}
}

func (r *Rehearser) probeCurrentMember(ctx context.Context, lock *manifestdir.RehearsalLock, change Change, component temppod.Component) outcomes {
	current := r.newMember(component, change.baseline())
	if current.err == nil {
		if err := r.Start(ctx, lock, []*temppod.Pod{current.pod}); err != nil {
			current.err = temppod.NewStartError(err)
		}
	}
	return r.probeMember(ctx, current)
}

// probeMember waits for a member, runs its probes and kills it. All outcomes have a verdict.
func (r *Rehearser) probeMember(ctx context.Context, m member) outcomes {
	if m.err != nil {
		return outcomes{CheckEtcdStart: m.err, CheckProbes: m.err, CheckEtcdAuthentication: m.err}
	}
	defer r.Kill(ctx, []*temppod.Pod{m.pod})
	if start := r.await(ctx, m.pod)[0]; start.Verdict != temppod.Passed {
		notStarted := temppod.NewShortageError(start.Shortage, "the temporary etcd did not become healthy")
		return outcomes{CheckEtcdStart: start.Err(), CheckProbes: notStarted, CheckEtcdAuthentication: notStarted}
	}
	outcome := runOwnProbes(ctx, m.Component, m.pod.Listeners)
	for deadline := time.Now().Add(r.Scale(minPatience) / 3); temppod.VerdictOf(outcome) == ""; {
		if r.Heartbeat(); time.Now().After(deadline) || !wait.Sleep(ctx, probeInterval) {
			return outcomes{CheckProbes: temppod.NewShortageError(temppod.LacksTime, "%v", outcome)}
		}
		outcome = runOwnProbes(ctx, m.Component, m.pod.Listeners)
	}
	return outcomes{CheckProbes: outcome}
}

// compareAuthentication fails if a listener for clients or peers needs no certificate, unless the current member has such a
// listener that reaches as far. It reads the flags of that member, so that an open etcd does not delay each change.
func compareAuthentication(current controlplane.Component, next []temppod.Listener) error {
	before, areKnown := current.Listeners()
	if !areKnown {
		return temppod.NewVerdictError(temppod.Skipped, "the settings of the current member are unknown")
	}
	for _, listener := range next {
		if listener.RequiresCertificate || listener.Flag == controlplane.EtcdMetricsURLs {
			continue
		}
		wasOpen := slices.ContainsFunc(before, func(old controlplane.Listener) bool {
			hasSamePurpose := old.Flag != controlplane.EtcdMetricsURLs && isForPeers(old) == isForPeers(listener.Listener)
			reachesAsFar := !old.IsLoopback() || listener.IsLoopback()
			return hasSamePurpose && reachesAsFar && !requiresCertificate(current, old)
		})
		if !wasOpen {
			return temppod.NewVerdictError(temppod.Failed, "etcd accepts a client without a certificate on %s of its --%s", listener, listener.Flag)
		}
	}
	return nil
}

func isForPeers(listener controlplane.Listener) bool {
	return listener.Flag == controlplane.EtcdPeerURLs
}

// requiresCertificate reports whether a member's flags demand a client certificate on a listener. A trusted CA suffices
// (go.etcd.io/etcd/client/pkg/v3/transport, TLSInfo.ServerConfig), and --auto-tls discards both settings.
func requiresCertificate(member controlplane.Component, listener controlplane.Listener) bool {
	prefix := ""
	if isForPeers(listener) {
		prefix = "peer-"
	}
	isEnabled, _ := strconv.ParseBool(member.Get(prefix + "client-cert-auth")) // The default is false.
	return listener.HasTLS && member.Get(prefix+"cert-file") != "" && (isEnabled || member.Get(prefix+"trusted-ca-file") != "")
}
