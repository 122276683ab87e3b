package temppod

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

const (
	// killedExitCode is the exit code of a container that SIGKILL has ended.
	killedExitCode = 137
	// ampleMemoryBytes is more than any component needs without data.
	ampleMemoryBytes = 1 << 30
	// runtimeMemoryBytes is more than a container runtime needs to start a program.
	runtimeMemoryBytes = 32 << 20
)

// starvedRuntimePattern matches the errors of a runtime that runs out of memory before it has started the program. With cgroup v2,
// runc may only notice that its own process is gone, or that systemd has then removed the empty cgroup.
// See https://github.com/opencontainers/runc/issues/2736.
var starvedRuntimePattern = regexp.MustCompile(`init-p: (connection reset by peer|broken pipe)|pid from pipe\b.*: EOF|` +
	`unable to set memory limit|/sys/fs/cgroup/\S+: no such (file|device)|BPF_PROG_ATTACH .*: no such file`)

// copyMemoryLimit gives a temporary container the memory limit of the real one, and records whether the change lowers it.
func (pod *Pod) copyMemoryLimit(env Environment, source corev1.Container, container *corev1.Container) {
	limit := source.Resources.Limits.Memory()
	if limit.IsZero() || env.OmitsMemoryLimits {
		return
	}
	container.Resources = LimitMemory(limit.Value())
	if limit.Value() < runtimeMemoryBytes {
		// The kubelet limits the whole Pod to its containers' limits plus its overhead (ResourceConfigForPod in pkg/kubelet/cm). Without
		// an overhead, the runtime could not even create the sandbox, so no container would exit and give a verdict.
		pod.Object.Spec.Overhead = LimitMemory(runtimeMemoryBytes).Limits
	}
	if env.Incoming.Of(pod.Source.File) == nil {
		return
	}
	for _, m := range env.Installed {
		isAsTight := slices.ContainsFunc(m.Pod.Spec.Containers, func(current corev1.Container) bool {
			return current.Name == source.Name && !current.Resources.Limits.Memory().IsZero() && current.Resources.Limits.Memory().Cmp(*limit) <= 0
		})
		if m.String() == pod.Source.String() && isAsTight {
			return
		}
	}
	pod.loweredLimits = append(pod.loweredLimits, limit.Value())
}

// findExceededLimit returns the new or lowered memory limit under which a container was killed, or an empty string.
func (pod *Pod) findExceededLimit(s Step, exit kubelet.Exit) string {
	i := slices.IndexFunc(pod.Object.Spec.Containers, func(c corev1.Container) bool { return c.Name == s.Container })
	if i < 0 {
		return ""
	}
	limit := pod.Object.Spec.Containers[i].Resources.Limits.Memory()
	// A runtime can miss the kernel's notification, and then reports only the signal. The kubelet sends that at the deadline.
	isLikely := exit.Code == killedExitCode && !pod.isPastDeadline() && limit.Value() < ampleMemoryBytes
	isStarved := starvedRuntimePattern.MatchString(exit.Message) && limit.Value() < runtimeMemoryBytes
	wasKilled := exit.Reason == "OOMKilled" || strings.Contains(exit.Message, "OOM-killed") || isLikely || isStarved
	if !wasKilled || !slices.Contains(pod.loweredLimits, limit.Value()) {
		return ""
	}
	return limit.String()
}
