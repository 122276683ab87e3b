package rehearsal

import (
	"errors"
	"fmt"
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
)

// This file builds the temporary Pods of a drill. Unlike those of a rehearsal, they share a directory with perch, which
// reaches etcd through the socket there.

const (
	// drillDir is where the restored etcd mounts Drill.Dir.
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
	// evictionBytes is the kubelet's default eviction threshold for memory.
	evictionBytes = 100 << 20
)

// newRestoreTrial returns the Pod that restores the snapshot and serves it. The member is alone in a new cluster, and has
// only Unix sockets, so it can neither reach the real members nor be reached.
func (r *Rehearser) newRestoreTrial(d Drill) (*trial, error) {
	server, _ := newEtcdContainer(render.Manifests{d.Member})
	server.Name = controlplane.Etcd
	server.WorkingDir = drillDir
	server.Command = newEtcdCommand(server.Command[0], path.Join(drillDir, DrillData))
	// Without a quota, etcd raises no alarm however large the real quota is.
	server.Command = append(server.Command, "--quota-backend-bytes=-1")
	server.Resources = limitMemory(restoredEtcdBytes + d.SizeBytes/databaseBytesPerIndex)

	t := r.newToolTrial(d.Member, drillTimeout)
	server.VolumeMounts = []corev1.VolumeMount{t.addHostPath("drill", d.Dir, drillDir, corev1.HostPathDirectory)}
	restore, err := t.newRestoreContainer(server, d.Etcdutl, path.Join(drillDir, DrillSnapshot), "--data-dir="+path.Join(drillDir, DrillData),
		"--name=default", "--initial-advertise-peer-urls=unix://peer:0", "--initial-cluster=default=unix://peer:0")
	if err != nil {
		return nil, err
	}
	t.pod.Spec.InitContainers = []corev1.Container{restore}
	// A panic on damaged data is a verdict too, so this step is judged like a command.
	t.addStep(step{kind: stepCommand, container: server.Name, program: "the restored etcd"}, server, server.Command)
	return t, t.encode()
}

// newToolTrial returns a trial without containers that runs programs from a member's image on perch's own files.
func (r *Rehearser) newToolTrial(member render.Manifest, timeout time.Duration) *trial {
	t := r.newTrial(member)
	t.pod.Spec.ActiveDeadlineSeconds = new(int64(timeout / time.Second))
	t.pod.Spec.HostNetwork = true // The Pod network may be down.
	shareFilesWithAgent(t.pod)
	return t
}

// newRestoreContainer returns a copy of a container that runs "snapshot restore" with the given arguments.
func (t *trial) newRestoreContainer(base corev1.Container, etcdutl string, arguments ...string) (corev1.Container, error) {
	container := *base.DeepCopy()
	container.Name = restoreContainer
	tool := toolPath
	if etcdutl != "" {
		mount := t.addHostPath("etcdutl", etcdutl, toolPath, corev1.HostPathFile)
		mount.ReadOnly = true
		container.VolumeMounts = append(container.VolumeMounts, mount)
	} else {
		member, _ := controlplane.Find(t.source.Pod, controlplane.Etcd)
		var err error
		if tool, err = etcd.FindRestoreTool(member); err != nil {
			return container, fmt.Errorf("%w; %s", err, etcd.RestoreToolFix)
		}
	}
	container.Command = append([]string{tool, "snapshot", "restore"}, arguments...)
	t.steps = append(t.steps, step{kind: stepCommand, container: restoreContainer, program: "`" + path.Base(tool) + " snapshot restore`"})
	return container, nil
}

// newSampleTrial returns the Pod in which a rehearsal would start the API server, with its scratch volume in dir.
func (r *Rehearser) newSampleTrial(d Drill, server component, dir string) (*trial, error) {
	t := r.newTrial(server.manifest)
	return t, t.build(func() error {
		if err := r.addComponents(t, Change{Installed: d.Installed}); err != nil {
			return err
		}
		if t.access == nil {
			return errors.New("perch cannot read its --token-auth-file")
		}
		findVolume(t.pod, scratchVolume).VolumeSource = newHostPath(dir, corev1.HostPathDirectory)
		shareFilesWithAgent(t.pod)
		// Only the API server and its etcd are needed, and the rehearsal has checked the arguments.
		var containers []corev1.Container
		for _, container := range t.pod.Spec.Containers {
			limit := map[string]int64{etcdContainer: emptyEtcdBytes, controlplane.APIServer: apiServerBytes}[container.Name]
			if limit > 0 {
				container.SecurityContext = nil
				container.Resources = limitMemory(limit)
				containers = append(containers, container)
			}
		}
		t.pod.Spec.Containers = containers
		t.steps = []step{{kind: stepStart, container: controlplane.APIServer, program: controlplane.APIServer}}
		return nil
	})
}

// shareFilesWithAgent lets a Pod use a directory that only root can enter. The agent has no capability to access the files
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

func (t *trial) addHostPath(name, hostPath, mountPath string, kind corev1.HostPathType) corev1.VolumeMount {
	t.pod.Spec.Volumes = append(t.pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: newHostPath(hostPath, kind)})
	return corev1.VolumeMount{Name: name, MountPath: mountPath}
}

func newHostPath(path string, kind corev1.HostPathType) corev1.VolumeSource {
	return corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path, Type: &kind}}
}

// limitMemory returns a limit with a request of zero. A missing request would default to the limit, and the kubelet evicts
// other Pods to admit a static one (pkg/apis/core/v1, SetDefaults_Pod; pkg/kubelet/preemption).
func limitMemory(bytes int64) corev1.ResourceRequirements {
	return corev1.ResourceRequirements{
		Limits:   corev1.ResourceList{corev1.ResourceMemory: *resource.NewQuantity(bytes, resource.BinarySI)},
		Requests: corev1.ResourceList{corev1.ResourceMemory: resource.Quantity{}},
	}
}

// sumMemoryLimits returns the most memory that a Pod can use. An init container has the limit of the container after it.
func sumMemoryLimits(pod *corev1.Pod) (bytes uint64) {
	for _, container := range pod.Spec.Containers {
		bytes += uint64(container.Resources.Limits.Memory().Value()) //nolint:gosec // A limit is positive.
	}
	return bytes
}
