package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks that a new API server still admits Pods, and still gives them their defaults. A denial never fails the
// check, because a policy may deny the rehearsal's Pod on purpose, and a backend may be down only for now.

var newPodsCheck = check{name: CheckNewPods, probe: (*controlPlane).probeNewPods, success: "a new Pod is admitted"}

// denialError skips the checks that need an object which the API server does not admit.
type denialError struct {
	kind     string
	response error
}

func (e *denialError) Error() string {
	return fmt.Sprintf("the API server does not admit the check's %s: %v", e.kind, e.response)
}

func (e *denialError) Unwrap() error {
	return temppod.NewVerdictError(temppod.Skipped, "%s", e.Error())
}

func isDenial(outcome error) bool { return errors.As(outcome, new(*denialError)) }

// isBackendRefusal reports whether a denial quotes a refused connection, which includes the backend's address
// (k8s.io/kubernetes/plugin/pkg/admission/imagepolicy, webhookError).
func isBackendRefusal(outcome error) bool {
	return isDenial(outcome) && strings.Contains(outcome.Error(), "connect: connection refused")
}

// probeNewPods sends a dry run, so that the scheduler does not get a Pod before it has a Node.
func (p *controlPlane) probeNewPods(ctx context.Context) error {
	if err := p.createServiceAccount(ctx); err != nil {
		return err
	}
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: objectName + "-new"}, Spec: newPodSpec()}
	pod.Spec.Tolerations = nil // A Pod that tolerates everything gets no default tolerations.
	var admitted corev1.Pod
	if err := p.post(ctx, namespacePath+"/pods?dryRun=All", "new Pod", pod, &admitted); err != nil {
		return err
	}
	p.checker.missingDefaults.record(p, listMissingDefaults(admitted.Spec))
	return nil
}

// judgeAdmission fails the check for a lost default, and makes a denial inconclusive if the change has caused it. It adds what
// it has learned to the API server's result.
func (c *checker) judgeAdmission(ctx context.Context, results Results) {
	server, _ := c.findOwner(newPodsCheck)
	i := slices.IndexFunc(results, func(result Result) bool { return result.Pod == server.Manifest.String() })
	if i < 0 { // The API server does not change.
		return
	}
	outcome := c.outcomes[CheckNewPods]
	if !isDenial(outcome) {
		results[i].HasAdmissionVerdict = outcome == nil
		if isFailure(outcome) {
			c.outcomes[CheckNewPods] = temppod.NewVerdictError(temppod.Inconclusive, "%v", outcome)
		}
		c.judgeDefects(ctx, defectComparison{
			check: CheckNewPods, probe: newPodsCheck, problem: "a new Pod lacks", defects: &c.missingDefaults,
		})
		return
	}
	baseline := c.startControlPlane(ctx, c.change.baseline(), nil).probe(ctx, []check{newPodsCheck}, 0)[CheckNewPods]
	if baseline != nil && !isDenial(baseline) {
		c.outcomes[CheckNewPods] = temppod.NewShortageError(findBaselineShortage(baseline),
			"%v; that could not be repeated with the current manifests: %v", outcome, baseline)
		return
	}
	results[i].HasAdmissionVerdict = true
	losesBackend := isBackendRefusal(outcome) && !isBackendRefusal(baseline)
	if baseline == nil || losesBackend {
		c.outcomes[CheckNewPods] = temppod.NewVerdictError(temppod.Inconclusive, "only with the new manifests, %v", outcome)
	}
	if losesBackend && !c.change.mayNeedAbsentContainers() {
		results[i].BackendRefusal = outcome.Error()
	}
}
