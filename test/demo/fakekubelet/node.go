package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"
)

// restartInterval replaces the kubelet's crash backoff, which would make the demo slow.
const restartInterval = time.Second

// node derives the state of the simulated Pods from the manifest directory.
type node struct {
	name        string
	manifestDir string

	// mutex guards the following fields.
	mutex sync.Mutex
	// started holds each Pod that has been seen, by its manifest.
	started map[string]*corev1.Pod
	// digests holds the digest of the newest Pod with each name.
	digests map[string]string
}

// listPods returns one Pod per manifest, including its status.
func (n *node) listPods() ([]*corev1.Pod, error) {
	// The kubelet ignores files whose names start with a dot (pkg/kubelet/config/file.go).
	files, err := filepath.Glob(filepath.Join(n.manifestDir, "[^.]*"))
	if err != nil {
		return nil, err
	}
	var pods []*corev1.Pod
	for _, file := range files {
		manifest, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) { // The agent has just removed a temporary Pod.
			continue
		}
		if err != nil {
			return nil, err
		}
		pod, err := n.startPod(manifest)
		if err != nil {
			return nil, fmt.Errorf("parse %s: %w", file, err)
		}
		pod.Status = simulateStatus(pod.Spec, pod.CreationTimestamp.Time)
		pods = append(pods, pod)
	}
	return pods, nil
}

// startPod returns a copy of the Pod of a manifest. If the manifest is new, it prints the start of that Pod.
func (n *node) startPod(manifest []byte) (*corev1.Pod, error) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if pod := n.started[string(manifest)]; pod != nil {
		return pod.DeepCopy(), nil
	}
	pod := &corev1.Pod{}
	if err := yaml.Unmarshal(manifest, pod); err != nil {
		return nil, err
	}
	// The kubelet appends the node name and derives the UID from the content (pkg/kubelet/config/common.go).
	hash := sha256.Sum256(manifest)
	pod.UID = types.UID(fmt.Sprintf("%x", hash[:16]))
	pod.Name += "-" + n.name
	pod.Spec.NodeName = n.name
	pod.CreationTimestamp = metav1.Now()
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "kubernetes.io/config.source", "file")
	n.started[string(manifest)] = pod
	// perch writes a manifest again as soon as the old Pod has terminated. A real kubelet starts only the second version.
	digest := pod.Annotations["perch/digest"]
	if digest == "" || digest != n.digests[pod.Name] {
		fmt.Printf("%s kubelet %s: started Pod %s\n", pod.CreationTimestamp.Format(time.TimeOnly), n.name, pod.Name)
	}
	n.digests[pod.Name] = digest
	return pod.DeepCopy(), nil
}

// simulateStatus reports a Pod as Ready unless one of its containers exits.
func simulateStatus(spec corev1.PodSpec, started time.Time) corev1.PodStatus {
	status := corev1.PodStatus{Phase: corev1.PodRunning, StartTime: &metav1.Time{Time: started}}
	ready := corev1.ConditionTrue
	for _, container := range spec.Containers {
		current := corev1.ContainerStatus{Name: container.Name}
		if exit := simulateProgram(container, spec.RestartPolicy); exit != nil {
			ready = corev1.ConditionFalse
			current.State.Terminated = &corev1.ContainerStateTerminated{ExitCode: exit.code, Reason: exit.reason}
			if spec.RestartPolicy != corev1.RestartPolicyNever {
				current.RestartCount = int32(time.Since(started) / restartInterval) //nolint:gosec // The demo runs for seconds.
			}
		} else {
			current.Ready = true
			current.State.Running = &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(started)}
		}
		status.ContainerStatuses = append(status.ContainerStatuses, current)
	}
	status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}
	return status
}
