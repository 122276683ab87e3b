package temppod

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

// This file builds start tests. A start test only prints the version of an installed control plane component, and so shows
// whether the node can start a container at all.

const (
	// minStartTestTimeout is twice the time for which a frozen API server has been seen to delay a temporary Pod.
	minStartTestTimeout = 2 * Timeout
	// startTestsPerDeadline relates the time for a sandbox to the health deadline, which slow nodes raise.
	startTestsPerDeadline = 5
)

// startTestTimeout returns how long the kubelet may take for the sandbox of a start test, and again for its container.
func (r *Runner) startTestTimeout() time.Duration {
	return max(minStartTestTimeout, r.HealthDeadline/startTestsPerDeadline)
}

// HasStartTest reports whether an installed Pod has a start test. It must use the host's network, because a network
// plugin may give no sandbox to a Pod that the API server does not know.
func HasStartTest(m render.Manifest) bool {
	components := ListComponents(m.Pod)
	if len(components) == 0 || !m.Pod.Spec.HostNetwork || len(m.Pod.Spec.InitContainers) > 0 {
		return false
	}
	_, err := findInvocation(components[0])
	return err == nil
}

// NewStartTest returns the start test of a Pod for which HasStartTest is true. A faithful start test has the arguments, the
// environment and the mounts of the real container. Any other one tests only the node, so it has none of them.
func (r *Runner) NewStartTest(m render.Manifest, isFaithful bool) (*Pod, error) {
	pod := r.NewPod(m)
	pod.isStartTest = true
	pod.start.isEnabled = true
	r.waitPatiently(pod)
	return pod, pod.build(func() error {
		component := ListComponents(m.Pod)[0]
		invocation, err := findInvocation(component)
		if err != nil {
			return err
		}
		source := component.Container
		if !isFaithful {
			invocation.Arguments = nil
			source = corev1.Container{Name: source.Name, Image: source.Image, SecurityContext: source.SecurityContext}
		}
		source.ImagePullPolicy = corev1.PullNever // A start test must not depend on a registry.
		container, err := r.copyContainer(pod, Environment{}, source)
		step := Step{Kind: StepArguments, Container: component.Name + "-version", Program: component.Name}
		pod.AddStep(step, container, newVersionCommand(invocation))
		return err
	})
}

// ListStartTestPods returns the installed Pods for which HasStartTest is true.
func ListStartTestPods(installed render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(installed), func(m render.Manifest) bool { return !HasStartTest(m) })
}
