package temppod

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// This file finds out why the container of a Pod's first step has not run. That container is a copy of the real one.
// The others do not count, because they have parts that the real Pod lacks.

// startInterval is the interval at which the kubelet is asked about a container that has not run yet.
const startInterval = time.Second

// Obstacle is what has kept a container from running.
type Obstacle int

// These are the possible obstacles.
const (
	// NoSandbox means that the kubelet has reported nothing, and has created no sandbox.
	NoSandbox Obstacle = iota + 1
	// NoContainer means that the kubelet has reported nothing, although the sandbox and the image are there.
	NoContainer
	// FullDisk means that the kubelet or the runtime has run out of space.
	FullDisk
	// ManifestError is an error of admission, creation or start that the real Pod would have too.
	ManifestError
	// OtherError is a pull, an error that may pass, or one that only the temporary Pod may have.
	OtherError
)

// FailedStart describes a container that has never run.
type FailedStart struct {
	Obstacle Obstacle
	// Reason contains no secrets.
	Reason string
	// LeavesHostNetwork is true if the Pod is the first version that uses the Pod network.
	LeavesHostNetwork bool
}

// ImplicatesManifest reports whether the manifest is at fault, provided that the failure recurs and a start test runs.
func (f *FailedStart) ImplicatesManifest() bool {
	return f != nil && (f.Obstacle == ManifestError || (f.Obstacle == NoSandbox && f.LeavesHostNetwork))
}

// startWatch follows the start of one container.
type startWatch struct {
	// isEnabled is false for the Pods of drills and restores, which leave the kubelet to retry after an error.
	isEnabled         bool
	leavesHostNetwork bool
	// mayDiffer is true if the runtime may fail for something that only the temporary Pod has or lacks.
	mayDiffer bool
	// skipsEntrypoint is true if the real container has no command, so that only its image's entrypoint may find the program.
	skipsEntrypoint bool
	// patience, if not zero, is how long the sandbox and then the container may take, regardless of other timeouts.
	patience time.Duration

	hasRun   bool
	progress kubelet.StartProgress
	// advancedAt is when the kubelet was first seen to have the Pod, or later its sandbox.
	advancedAt, observedAt time.Time
}

var (
	// failureReasons are the reasons for which the kubelet has failed to create or start a container
	// (pkg/kubelet/kuberuntime/kuberuntime_container.go, startContainer).
	failureReasons = []string{"CreateContainerConfigError", "CreateContainerError", "RunContainerError"}
	// unstartedExitReasons are those of containerd and cri-dockerd for a container whose program has never run.
	unstartedExitReasons = []string{"StartError", "ContainerCannotRun"}
	// nodeRejectionPattern matches the reasons for which the kubelet rejects any Pod (pkg/kubelet/lifecycle).
	nodeRejectionPattern = regexp.MustCompile(`^(OutOf|NodeShutdown|UnexpectedAdmissionError|Evicted|DeadlineExceeded)`)

	fullDiskPattern = regexp.MustCompile(`(?i)no space left on device|disk quota exceeded`)
	// busyNodePattern matches the errors of a runtime that lacks time, memory or another resource for the moment.
	busyNodePattern = regexp.MustCompile(`(?i)cannot allocate memory|out of memory|OOM-killed|too many open files|` +
		`resource temporarily unavailable|connection refused|deadline exceeded|context canceled|\btime(d )?-?out\b|` +
		`name .*is reserved|` + starvedRuntimePattern.String())
)

// observeStart reports whether the first step's container has failed to start, and returns the result in that case.
func (r *Runner) observeStart(ctx context.Context, pod *Pod, exits map[string]kubelet.Exit) (Result, bool) {
	w := &pod.start
	if !w.isEnabled || w.hasRun {
		return Result{}, false
	}
	step := pod.Steps[0]
	if exit, hasExited := exits[step.Container]; hasExited {
		if w.hasRun = !slices.Contains(unstartedExitReasons, exit.Reason); w.hasRun {
			return Result{}, false
		}
		w.progress = kubelet.StartProgress{Reason: exit.Reason, Message: exit.Message}
		return pod.JudgeExit(step, exit), true
	}
	if time.Since(pod.startedAt) < startInterval || time.Since(w.observedAt) < startInterval {
		return Result{}, false
	}
	w.record(r.Node.ObserveStart(ctx, pod.Manifest, step.Container))
	failure := pod.describeFailedStart()
	// The kubelet repeats a pull, and an attempt that has failed on a busy node.
	isFinal := w.progress.IsRejected || (slices.Contains(failureReasons, w.progress.Reason) && !w.isNodeBusy())
	if failure == nil || !(isFinal || (pod.isStartTest && w.progress.LacksImage)) {
		return Result{}, false
	}
	return pod.NewResult(Inconclusive, step.Program+" did not start: "+failure.Reason), true
}

func (w *startWatch) record(progress kubelet.StartProgress) {
	w.observedAt = time.Now()
	progress.IsListed = progress.IsListed || w.progress.IsListed
	progress.HasSandbox = progress.HasSandbox || w.progress.HasSandbox
	if progress.IsListed != w.progress.IsListed || progress.HasSandbox != w.progress.HasSandbox {
		w.advancedAt = w.observedAt
	}
	w.progress = progress
	w.hasRun = progress.IsRunning
}

func (w *startWatch) isNodeBusy() bool { return busyNodePattern.MatchString(w.progress.Message) }

// waitPatiently gives the sandbox of a Pod, and then its container, as much time as those of a start test.
func (r *Runner) waitPatiently(pod *Pod) {
	pod.start.patience = r.startTestTimeout()
	r.setDeadline(pod, 2*pod.start.patience+podDeadline)
}

// needsMoreTime reports whether it is too early to conclude anything from the kubelet's silence.
func (pod *Pod) needsMoreTime() bool {
	w := pod.start
	since := w.advancedAt
	if since.IsZero() { // Without inotify, the kubelet reads the manifest late, and some kubelets do not list their Pods.
		since = pod.startedAt.Add(Timeout)
	}
	return w.patience > 0 && !w.hasRun && time.Since(since) < w.patience
}

// describeFailedStart returns nil unless the first step's container is being watched, and has not run.
func (pod *Pod) describeFailedStart() *FailedStart {
	w := pod.start
	if !w.isEnabled || w.hasRun {
		return nil
	}
	failure := &FailedStart{Obstacle: OtherError, LeavesHostNetwork: w.leavesHostNetwork}
	switch {
	case w.progress.Reason != "":
		failure.Obstacle = pod.classifyError()
		failure.Reason = sanitize.Message(w.progress.Reason+": "+w.progress.Message, maxErrorBytes)
	case w.progress.LacksImage:
		failure.Reason = "its image is not on this node"
	case w.progress.HasSandbox:
		failure.Obstacle = NoContainer
		failure.Reason = "the kubelet has created its sandbox, but no container"
	default:
		failure.Obstacle = NoSandbox
		failure.Reason = "the kubelet has created no sandbox for it"
	}
	return failure
}

func (pod *Pod) classifyError() Obstacle {
	w := pod.start
	reason, message := w.progress.Reason, w.progress.Message
	isFailure := slices.Contains(failureReasons, reason) || slices.Contains(unstartedExitReasons, reason)
	isRejection := w.progress.IsRejected && !nodeRejectionPattern.MatchString(reason)
	hasOtherProgram := pod.Steps[0].Kind == StepCommand || w.skipsEntrypoint
	lacksOtherProgram := hasOtherProgram && kubelet.IsMissingProgram(message)
	mayBeSpecific := w.mayDiffer || len(pod.uncertainPaths) > 0 || lacksOtherProgram
	switch {
	case fullDiskPattern.MatchString(message):
		return FullDisk
	case (isFailure || isRejection) && !w.isNodeBusy() && !mayBeSpecific:
		return ManifestError
	default:
		return OtherError
	}
}

// leavesHostNetwork reports whether a manifest moves an installed Pod from the host's network to the Pod network.
func leavesHostNetwork(m render.Manifest, installed render.Manifests) bool {
	return !m.Pod.Spec.HostNetwork && slices.ContainsFunc(installed, func(current render.Manifest) bool {
		return current.String() == m.String() && current.Pod.Spec.HostNetwork
	})
}

// mayDifferInStart reports whether the runtime may start a real container although it cannot start the copy.
func (r *Runner) mayDifferInStart(env Environment, source render.Manifest, container corev1.Container) bool {
	// Another container may install something on the host first, such as a seccomp profile.
	hasHelper := isWrittenByIncomingPod(env, source, &corev1.HostPathVolumeSource{Path: "/"}) ||
		slices.ContainsFunc(source.Pod.Spec.Volumes, func(volume corev1.Volume) bool {
			return volume.HostPath != nil && isWrittenBySidecar(source.Pod, container.Name, volume.Name)
		})
	return hasHelper || r.needsMountPoint(source.Pod, container)
}

// needsMountPoint reports whether the runtime must create a mount point or the working directory in a host path, which
// is writable only for the real container. The error is the same as that of a mount in a read-only one.
func (r *Runner) needsMountPoint(source *corev1.Pod, container corev1.Container) bool {
	// The kubelet adds the termination log, and CRI-O may add /run/secrets (containers-mounts.conf(5)).
	targets := []string{container.WorkingDir, corev1.TerminationMessagePathDefault, "/run/secrets"}
	for _, mount := range container.VolumeMounts {
		targets = append(targets, mount.MountPath)
	}
	return slices.ContainsFunc(container.VolumeMounts, func(outer corev1.VolumeMount) bool {
		volume := findVolume(source, outer.Name)
		if outer.ReadOnly || volume == nil || volume.HostPath == nil {
			return false
		}
		outerPath := resolveRunDir(outer.MountPath)
		return slices.ContainsFunc(targets, func(target string) bool {
			rest, isInside := strings.CutPrefix(resolveRunDir(target), strings.TrimSuffix(outerPath, "/")+"/")
			onHost := filepath.Join(volume.HostPath.Path, outer.SubPath, rest)
			return isInside && (IsHiddenFromService(onHost) || r.Host.IsMissing(onHost))
		})
	})
}

// resolveRunDir cleans a path in a container. In most images, /var/run is a link to /run.
func resolveRunDir(path string) string {
	if path = filepath.Clean(path); paths.IsWithin(path, "/var/run") {
		return strings.TrimPrefix(path, "/var")
	}
	return path
}
