package fakes

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// This file runs the temporary Pods of a rehearsal. Kubelet implements both temppod.Node and temppod.Host.

// These values of BehaviorVariable affect a rehearsal. A Pod whose behavior is just "bad" passes its rehearsal.
const (
	// BehaviorBadFlag fails every command, including one with --version.
	BehaviorBadFlag = "flag:bad"
	// BehaviorBadFile fails every command that reads the mounted files, and quotes them.
	BehaviorBadFile = "file:bad"
	// BehaviorFalseAlarm fails a rehearsal like BehaviorBadFlag, but the real Pod becomes healthy.
	BehaviorFalseAlarm = "alarm"
)

const (
	// MaxPods is the kubelet's default limit on the number of Pods.
	MaxPods = 110
	// commandDuration is how long a temporary Pod needs until its commands have exited.
	commandDuration = 250 * time.Millisecond
	// readyzDelay is how long a temporary API server needs to become ready.
	readyzDelay = 450 * time.Millisecond
	// slowStartDelay is the kubelet's default fileCheckFrequency, which applies if inotify does not work.
	slowStartDelay = 20 * time.Second
	// killedExitCode is the exit code of a container that SIGKILL has ended.
	killedExitCode = 137
	freePort       = 40000
)

// QuoteMount returns the text by which a failing program reveals the content of a mounted directory.
func QuoteMount(mountPath string) string { return "content of " + mountPath + "/" }

// Impairment is a condition of the node that delays or prevents the verdict of a rehearsal.
type Impairment int

// These are the possible impairments.
const (
	// Full makes regular Pods occupy the node, so that admitting a static Pod evicts one of them.
	Full Impairment = iota
	// LowMemory leaves too little memory for a second API server.
	LowMemory
	// Slow delays the start of a temporary Pod by slowStartDelay.
	Slow
	// Initializing makes the kubelet start no temporary Pod until the impairment ends, even beyond the Pod's deadline.
	Initializing
)

// temporaryPod is a static Pod that runs once.
type temporaryPod struct {
	render.Manifest
	// readAt is when the kubelet has read the manifest.
	readAt   time.Time
	startsAt time.Time
	// killedAt is the deadline of the Pod, unless its containers were killed earlier.
	killedAt time.Time
}

// Impair sets the node's impairment for the given time. It replaces the previous one.
func (k *Kubelet) Impair(impairment Impairment, duration time.Duration) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.impairment = impairment
	k.impairedUntil = time.Now().Add(duration)
}

// IsImpaired reports whether the node has an impairment now.
func (k *Kubelet) IsImpaired(impairment Impairment) bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.isImpaired(impairment)
}

func (k *Kubelet) isImpaired(impairment Impairment) bool {
	return k.impairment == impairment && time.Now().Before(k.impairedUntil)
}

// TakeTemporaryPods returns the temporary Pods that the kubelet has admitted since the last call.
func (k *Kubelet) TakeTemporaryPods() render.Manifests {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	admitted := k.admitted
	k.admitted = nil
	return admitted
}

// startTemporaryPod admits the Pod of a new file. Each such file is unique, so it bypasses the cache of Parse.
func (k *Kubelet) startTemporaryPod(file, content string, now time.Time) error {
	manifest, err := render.Parse(file, []byte(content))
	if err != nil {
		return err
	}
	spec := manifest.Pod.Spec
	if spec.RestartPolicy != corev1.RestartPolicyNever || spec.ActiveDeadlineSeconds == nil {
		return fmt.Errorf("the temporary Pod %s does not end by itself", manifest)
	}
	p := &temporaryPod{Manifest: manifest, startsAt: now, killedAt: now.Add(time.Duration(*spec.ActiveDeadlineSeconds) * time.Second)}
	switch {
	case k.isImpaired(Slow):
		p.startsAt = now.Add(slowStartDelay)
	case k.isImpaired(Initializing):
		p.startsAt = k.impairedUntil
	}
	p.readAt = p.startsAt
	p.startsAt = k.delayUntilSandbox(spec, p.startsAt)
	k.temporaryPods[file] = p
	k.admitted = append(k.admitted, manifest)
	return nil
}

// exitOf returns how a container has ended, and false if it has not.
func (p *temporaryPod) exitOf(container corev1.Container, now time.Time) (kubelet.Exit, bool) {
	exit, exitsByItself := runCommand(container)
	exitsAt := p.startsAt.Add(commandDuration)
	if exitsByItself && exitsAt.Before(p.killedAt) {
		return exit, !now.Before(exitsAt)
	}
	return kubelet.Exit{Code: killedExitCode, Reason: "Error"}, p.startsAt.Before(p.killedAt) && !now.Before(p.killedAt)
}

// runCommand returns the result of a container's command, and false if the command is a server that keeps running.
func runCommand(container corev1.Container) (kubelet.Exit, bool) {
	printsVersion := slices.Contains(container.Command, "--version")
	switch behavior := behaviorOf(container); {
	case behavior == BehaviorBadFlag || behavior == BehaviorFalseAlarm:
		return kubelet.Exit{Code: 1, Reason: "Error", Log: "Error: unknown flag: --typo\n"}, true
	case behavior == BehaviorBadFile && !printsVersion:
		log := "Error: invalid configuration"
		for _, mount := range container.VolumeMounts {
			if mount.ReadOnly { // The others are empty.
				log += ", " + QuoteMount(mount.MountPath)
			}
		}
		return kubelet.Exit{Code: 1, Reason: "Error", Log: log + "\n"}, true
	}
	isServer := !printsVersion && slices.Contains([]string{"etcd", "kube-apiserver"}, container.Command[0])
	return kubelet.Exit{Reason: "Completed"}, !isServer
}

// CountPods implements temppod.Node.
func (k *Kubelet) CountPods(context.Context) (int, error) {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	if k.isImpaired(Full) {
		return MaxPods, nil
	}
	return len(k.pods) + len(k.temporaryPods), nil
}

// CheckCanStart implements temppod.Node. Only ObserveStart reports the errors of this kubelet.
func (k *Kubelet) CheckCanStart(context.Context, render.Manifest) error { return nil }

// ExitedContainers implements temppod.Node.
func (k *Kubelet) ExitedContainers(_ context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	time.Sleep(k.ExtraDelay)
	k.mutex.Lock()
	defer k.mutex.Unlock()
	k.syncPods()
	p := k.temporaryPods[manifest.File]
	if p == nil {
		return nil, nil
	}
	exits := map[string]kubelet.Exit{}
	for _, container := range p.Pod.Spec.Containers {
		if exit, hasExited := p.exitOf(container, time.Now()); hasExited && !k.cannotCreate(container) {
			exits[container.Name] = exit
		}
	}
	return exits, nil
}

// KillContainers implements temppod.Node. Of other than temporary Pods, it models only the kill of one that is being replaced.
func (k *Kubelet) KillContainers(_ context.Context, manifest render.Manifest) error {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if p := k.temporaryPods[manifest.File]; p != nil && time.Now().Before(p.killedAt) {
		p.killedAt = time.Now()
	}
	if p := k.pods[manifest.File]; p != nil {
		p.predecessorServesUntil = time.Time{}
	}
	return nil
}

// AvailableMemory implements temppod.Host.
func (k *Kubelet) AvailableMemory() (uint64, error) {
	if k.IsImpaired(LowMemory) {
		return 200 << 20, nil
	}
	return 8 << 30, nil
}

// FreePort implements temppod.Host.
func (k *Kubelet) FreePort() (int, error) { return freePort, nil }

// IsMissing implements temppod.Host. Every host path exists.
func (k *Kubelet) IsMissing(string) bool { return false }

// Get implements temppod.Host. It serves /readyz for the temporary API server that listens on the URL's port.
func (k *Kubelet) Get(_ context.Context, address string) (int, error) {
	target, err := url.Parse(address)
	if err != nil {
		return 0, err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	now := time.Now()
	for _, file := range slices.Sorted(maps.Keys(k.temporaryPods)) {
		p := k.temporaryPods[file]
		for _, container := range p.Pod.Spec.Containers {
			_, hasExited := p.exitOf(container, now)
			isListening := !hasExited && !now.Before(p.startsAt) && slices.Contains(container.Command, "--secure-port="+target.Port())
			switch {
			case !isListening:
			case !strings.HasPrefix(target.Path, "/readyz"):
				return http.StatusNotFound, nil
			case now.Before(p.startsAt.Add(readyzDelay)):
				return http.StatusInternalServerError, nil
			default:
				return http.StatusOK, nil
			}
		}
	}
	return 0, syscall.ECONNREFUSED
}
