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

const (
	nodeName = "cp-1"
	// restartInterval replaces the kubelet's crash backoff, which would make the demo slow.
	restartInterval = time.Second
)

// node derives the state of the simulated Pods from the manifest directory.
type node struct {
	manifestDir string

	// mutex guards startTimes, which records when each Pod UID was first seen.
	mutex      sync.Mutex
	startTimes map[string]time.Time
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
		pod := &corev1.Pod{}
		if err := yaml.Unmarshal(manifest, pod); err != nil {
			return nil, fmt.Errorf("parse %s: %w", file, err)
		}
		// The kubelet appends the node name and derives the UID from the content (pkg/kubelet/config/common.go).
		hash := sha256.Sum256(manifest)
		pod.UID = types.UID(fmt.Sprintf("%x", hash[:16]))
		pod.Name += "-" + nodeName
		pod.Spec.NodeName = nodeName
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "kubernetes.io/config.source", "file")
		pod.Status = simulateStatus(pod.Spec, n.startTime(string(pod.UID)))
		pods = append(pods, pod)
	}
	return pods, nil
}

func (n *node) startTime(uid string) time.Time {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.startTimes[uid].IsZero() {
		n.startTimes[uid] = time.Now()
	}
	return n.startTimes[uid]
}

// simulateStatus reports a Pod as Ready unless one of its containers exits.
func simulateStatus(spec corev1.PodSpec, started time.Time) corev1.PodStatus {
	status := corev1.PodStatus{Phase: corev1.PodRunning, StartTime: &metav1.Time{Time: started}}
	ready := corev1.ConditionTrue
	for _, container := range spec.Containers {
		current := corev1.ContainerStatus{Name: container.Name}
		if exit := simulateScheduler(container.Command); exit != nil {
			ready = corev1.ConditionFalse
			current.State.Terminated = exit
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
