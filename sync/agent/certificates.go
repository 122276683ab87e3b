package agent

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// certificateCheckInterval is the minimum time between two comparisons of the Pods with their certificates.
const certificateCheckInterval = 50 * time.Second

// certificateWatch tracks the expiry of certificates, and the Pods that started before theirs were replaced.
type certificateWatch struct {
	node     Node
	rollout  *rollout.Rollout
	stateDir string
	settings Settings
	warnings *warningSource
	log      logrus.FieldLogger

	usage     certificates.Usage
	outdated  []certificates.OutdatedPod
	checkedAt time.Time
	// invalid describes the certificate that is most overdue for renewal, and the first one that is not valid yet.
	invalid    []lifecycle.Advice
	nextExpiry *status.CertificateExpiry
}

// check updates the outdated Pods. Unless force is true, it does nothing if it has done so recently. It
// reports whether the result has changed.
func (c *certificateWatch) check(ctx context.Context, force bool) bool {
	isRecent := time.Since(c.checkedAt).Abs() < certificateCheckInterval
	if c.node == Unobserved || (isRecent && !force) {
		return false
	}
	if c.checkedAt.IsZero() {
		c.usage = certificates.ReadUsage(c.stateDir)
	}
	c.checkedAt = time.Now()
	defer c.warn()
	previous := c.outdated
	c.outdated = nil
	scan, err := c.rollout.Dir().Scan()
	if err != nil {
		return len(previous) > 0 // The sync reports this error.
	}
	pods := slices.DeleteFunc(scan.Pods(), func(m render.Manifest) bool { return len(certificates.Find(render.Manifests{m})) == 0 })
	var startTimes map[string]health.ContainerStart
	if len(pods) > 0 {
		if startTimes, err = c.node.StartTimes(ctx, pods); err != nil {
			c.log.WithError(err).Debug("failed to determine which certificates the Pods have started with")
			return len(previous) > 0
		}
	}
	starts := map[string]certificates.Start{}
	for file, start := range startTimes {
		starts[file] = certificates.Start(start)
	}
	handshake := func(manifest render.Manifest, serverName string) []*x509.Certificate {
		return c.node.ReadServingChain(ctx, manifest, serverName)
	}
	c.usage, c.outdated = c.usage.Observe(pods, starts, handshake, time.Now())
	c.observeValidity(c.usage.ReportLoaded(certificates.Find(pods, c.settings.OtherCertificates...)))
	if err := c.usage.Save(c.stateDir); err != nil {
		c.log.WithError(err).Debug("failed to record which certificates the Pods have started with")
	}
	return !slices.EqualFunc(previous, c.outdated, func(a, b certificates.OutdatedPod) bool {
		return a.Pod == b.Pod && a.Obstacle == b.Obstacle && a.AwaitsRotation == b.AwaitsRotation && slices.Equal(a.Files, b.Files)
	})
}

// observeValidity takes all certificates, sorted by urgency. The dates follow a colon, because they differ between nodes that
// have the same problem.
func (c *certificateWatch) observeValidity(all []certificates.Certificate) {
	c.invalid = nil
	c.nextExpiry = nil
	all = slices.DeleteFunc(all, func(certificate certificates.Certificate) bool { return certificate.Problem != "" })
	if len(all) == 0 {
		return
	}
	next := slices.MinFunc(all, func(a, b certificates.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	c.nextExpiry = &status.CertificateExpiry{File: next.File, NotAfter: next.NotAfter.UTC()}
	add := func(certificate certificates.Certificate, problem, validity string, date time.Time) {
		c.invalid = append(c.invalid, lifecycle.Advice{
			Problem: fmt.Sprintf("the certificate %s of %s %s", certificate.File, certificate.UsedBy, problem),
			Detail:  "it is valid " + validity + " " + date.UTC().Format("2006-01-02 15:04 MST"),
			Fix:     certificate.Advise(time.Now()),
		})
	}
	if isDue(all[0].RenewBy) {
		add(all[0], "must be renewed", "only until", all[0].NotAfter)
	}
	if i := slices.IndexFunc(all, func(certificate certificates.Certificate) bool { return certificate.IsPremature(time.Now()) }); i >= 0 {
		add(all[i], "is not valid yet by the node's clock", "from", all[i].NotBefore)
	}
}

// findRenewedPods returns the Pods that are to be restarted automatically. If one of them cannot be restarted yet, all
// wait, so that a renewal causes one restart of the node rather than several.
func (c *certificateWatch) findRenewedPods() (pods []string, obstacle string) {
	for _, outdated := range c.outdated {
		if !c.restartsAutomatically(outdated) {
			continue
		}
		pods = append(pods, outdated.Pod)
		if outdated.Obstacle != "" {
			obstacle = fmt.Sprintf("the restart is waiting for Pod %s: %s", outdated.Pod, outdated.Obstacle)
		}
	}
	return pods, obstacle
}

// isRestartOverdue reports whether one of the Pods of findRenewedPods has loaded a certificate that is about to expire.
func (c *certificateWatch) isRestartOverdue() bool {
	return slices.ContainsFunc(c.outdated, func(outdated certificates.OutdatedPod) bool {
		return outdated.IsOverdue && c.restartsAutomatically(outdated)
	})
}

func (c *certificateWatch) restartsAutomatically(outdated certificates.OutdatedPod) bool {
	return c.settings.RestartAfterRenewal && c.rollout.OwnsPod(outdated.Pod) && !outdated.AwaitsRotation
}

// isRotatingCA reports whether a Pod has yet to load a changed CA, which a restart for another purpose would do out of turn.
func (c *certificateWatch) isRotatingCA() bool {
	return slices.ContainsFunc(c.outdated, func(outdated certificates.OutdatedPod) bool { return outdated.AwaitsRotation })
}

// warn raises the problems of recent renewals, the next expiry, and a warning for each outdated Pod that only an operator will
// restart.
func (c *certificateWatch) warn() {
	var warnings []state.Warning
	if c.settings.RenewalDir != "" {
		warnings = state.NewWarnings(state.WarningCertificates, certificates.ReadRenewalProblems(c.settings.RenewalDir, time.Now()).Advice()...)
	}
	warnings = append(warnings, state.NewWarnings(state.WarningCertificates, c.invalid...)...)
	for _, outdated := range c.outdated {
		if c.restartsAutomatically(outdated) {
			continue
		}
		advice := lifecycle.Advice{Problem: fmt.Sprintf("Pod %s started with an older version of %s", outdated.Pod, strings.Join(outdated.Files, ", ")), Fix: "restart it"}
		var restartPod string
		if c.rollout.OwnsPod(outdated.Pod) {
			restartPod = outdated.Pod
			advice.Fix = "run `perch restart --pod " + outdated.Pod + "`"
		}
		if outdated.AwaitsRotation {
			advice.Detail = "a changed CA starts no automatic restart"
			advice.Fix += " when the rotation has reached this Pod; see \"Rotate a CA\" in docs/operations.md"
		} else if restartPod != "" {
			advice.Fix += ", or set certificates.restart in the agent configuration"
		}
		warning := state.NewWarning(state.WarningCertificates, advice)
		warning.RestartPod = restartPod
		warnings = append(warnings, warning)
	}
	c.warnings.replace(warnings)
}
