package drill

import (
	"fmt"
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file builds the temporary Pods of a drill. Unlike those of a rehearsal, they share a directory with perch, which
// reaches etcd through the socket there.

const (
	// drillDir is where the restored etcd mounts Request.Dir.
	drillDir         = "/perch-drill"
	restoreContainer = "restore"
	// clientSocket is the file that etcd creates for the URL unix://client:0.
	clientSocket = "client:0"
	toolPath     = "/perch-tools/etcdutl"

	// A restored etcd holds an index of its keys in memory. The kernel can reclaim the pages of the database itself.
	restoredEtcdBytes     = 256 << 20
	databaseBytesPerIndex = 4
	emptyEtcdBytes        = 128 << 20
	apiServerBytes        = 512 << 20
)

// newRestorePod returns the Pod that restores the snapshot and serves it. The member is alone in a new cluster, and has
// only Unix sockets, so it can neither reach the real members nor be reached.
func (r *Runner) newRestorePod(d Request) (*temppod.Pod, error) {
	server, _ := temppod.NewEtcdContainer(render.Manifests{d.Member})
	server.Name = controlplane.Etcd
	server.WorkingDir = drillDir
	server.Command = temppod.NewEtcdCommand(server.Command[0], path.Join(drillDir, DataDir))
	// Without a quota, etcd raises no alarm however large the real quota is.
	server.Command = append(server.Command, "--quota-backend-bytes=-1")
	server.Resources = temppod.LimitMemory(r.chooseMemoryLimit(d.SizeBytes))

	pod := r.newToolPod(d, drillTimeout)
	server.VolumeMounts = []corev1.VolumeMount{addHostPath(pod, "drill", d.Dir, drillDir, corev1.HostPathDirectory)}
	restore, err := newRestoreContainer(pod, server, d.Etcdutl, path.Join(drillDir, SnapshotFile), "--data-dir="+path.Join(drillDir, DataDir),
		"--name=default", "--initial-advertise-peer-urls=unix://peer:0", "--initial-cluster=default=unix://peer:0")
	if err != nil {
		return nil, err
	}
	pod.Object.Spec.InitContainers = []corev1.Container{restore}
	// A panic on damaged data is a verdict too, so this step is judged like a command.
	pod.AddStep(temppod.Step{Kind: temppod.StepCommand, Container: server.Name, Program: "the restored etcd"}, server, server.Command)
	return pod, pod.Encode()
}

// chooseMemoryLimit lets the kernel cache the whole database if the node has twice the memory that this takes. etcd stores objects in the
// order of their revisions, so reading them in the order of their keys otherwise takes a read from the disk for most of them.
func (r *Runner) chooseMemoryLimit(databaseBytes int64) int64 {
	needed := restoredEtcdBytes + databaseBytes/databaseBytesPerIndex
	if cached := needed + databaseBytes; r.CheckMemory("the cache needs", uint64(2*cached)) == nil { //nolint:gosec // It is positive.
		return cached
	}
	return needed
}

// newToolPod returns a Pod without containers that runs programs from a member's image on perch's own files.
func (r *Runner) newToolPod(d Request, timeout time.Duration) *temppod.Pod {
	pod := r.NewPod(d.Member)
	pod.Object.Spec.ActiveDeadlineSeconds = new(int64(timeout/time.Second) + d.SizeBytes/slowestBytesPerSecond)
	pod.Object.Spec.HostNetwork = true // The Pod network may be down.
	shareFilesWithAgent(pod.Object)
	return pod
}

// newRestoreContainer returns a copy of a container that runs "snapshot restore" with the given arguments.
func newRestoreContainer(pod *temppod.Pod, base corev1.Container, etcdutl string, arguments ...string) (corev1.Container, error) {
	container := *base.DeepCopy()
	container.Name = restoreContainer
	tool := toolPath
	if etcdutl != "" {
		mount := addHostPath(pod, "etcdutl", etcdutl, toolPath, corev1.HostPathFile)
		mount.ReadOnly = true
		container.VolumeMounts = append(container.VolumeMounts, mount)
	} else {
		member, _ := controlplane.Find(pod.Source.Pod, controlplane.Etcd)
		var err error
		if tool, err = etcd.FindRestoreTool(member); err != nil {
			return container, fmt.Errorf("%w; %s", err, etcd.RestoreToolFix)
		}
	}
	container.Command = append([]string{tool, "snapshot", "restore"}, arguments...)
	pod.Steps = append(pod.Steps, temppod.Step{Kind: temppod.StepCommand, Container: restoreContainer, Program: "`" + path.Base(tool) + " snapshot restore`"})
	return container, nil
}

// newSamplePod returns the Pod in which a rehearsal would start the API server, with limits on its memory.
func (r *Runner) newSamplePod(d Request, server temppod.Component) (*temppod.Pod, error) {
	pod, err := r.NewAPIServer(server.Manifest, temppod.Environment{Installed: d.Installed, LoadsSamples: true})
	if err != nil {
		return nil, err
	}
	// Only the API server and its etcd are needed, and the rehearsal has checked the arguments.
	var containers []corev1.Container
	for _, container := range pod.Object.Spec.Containers {
		limit := map[string]int64{temppod.EtcdContainer: emptyEtcdBytes, controlplane.APIServer: apiServerBytes}[container.Name]
		if limit > 0 {
			container.Resources = temppod.LimitMemory(limit)
			containers = append(containers, container)
		}
	}
	pod.Object.Spec.Containers = containers
	pod.Steps = []temppod.Step{{Kind: temppod.StepStart, Container: controlplane.APIServer, Program: controlplane.APIServer}}
	return pod, pod.Encode()
}

// shareFilesWithAgent lets a Pod use a directory that only root can enter. The agent has no capability to change the files
// of another user, and its state directory has no SELinux label for containers.
func shareFilesWithAgent(pod *corev1.Pod) {
	pod.Spec.HostUsers = nil
	pod.Spec.SecurityContext = &corev1.PodSecurityContext{
		RunAsUser:      new(int64(0)),
		RunAsGroup:     new(int64(0)),
		SELinuxOptions: &corev1.SELinuxOptions{Type: "spc_t"},
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
}

func addHostPath(pod *temppod.Pod, name, hostPath, mountPath string, kind corev1.HostPathType) corev1.VolumeMount {
	source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hostPath, Type: &kind}}
	pod.Object.Spec.Volumes = append(pod.Object.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	return corev1.VolumeMount{Name: name, MountPath: mountPath}
}

// sumMemoryLimits returns the most memory that a Pod can use. An init container has the limit of the container after it.
func sumMemoryLimits(pod *corev1.Pod) (bytes uint64) {
	for _, container := range pod.Spec.Containers {
		bytes += uint64(container.Resources.Limits.Memory().Value()) //nolint:gosec // A limit is positive.
	}
	return bytes
}
