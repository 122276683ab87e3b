package main

import (
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// versionOutput is the output of the simulated kubelet for --version.
const versionOutput = "Kubernetes v1.37.2"

// kubeProxyPort is the health port of kube-proxy, which runs on every node but is not a static Pod.
const kubeProxyPort = "10256"

// portInUseOutput is the log of a program that has kube-proxy's port.
const portInUseOutput = `E0101 00:00:00.000000       1 run.go:72] "command failed" err="failed to create listener: ` +
	`failed to listen on 127.0.0.1:10256: listen tcp 127.0.0.1:10256: bind: address already in use"`

// exit is how a program has ended. As with kubeadm's Pods, its output is in the log, and not in the Pod's status.
type exit struct {
	code   int32
	reason string
	log    string
}

// simulateProgram returns how a command exits, or nil if it keeps running. The real programs parse all flags, then handle
// --version, and only then open their port (cmd/kube-scheduler/app/server.go).
func simulateProgram(container corev1.Container, policy corev1.RestartPolicy) *exit {
	command := slices.Concat(container.Command, container.Args)
	var flags map[string]string
	if len(command) > 0 {
		var err error
		if flags, err = parseFlags(path.Base(command[0]), command[1:]); err != nil {
			return &exit{code: 1, reason: "Error", log: "Error: " + err.Error()}
		}
	}
	switch {
	case slices.Contains(command, "--version"):
		return &exit{reason: "Completed", log: "Kubernetes " + parseTag(container.Image)}
	case flags["--secure-port"] == kubeProxyPort:
		return &exit{code: 1, reason: "Error", log: portInUseOutput}
	case policy == corev1.RestartPolicyNever:
		// A temporary server would never respond. Being killed makes its rehearsal inconclusive at once.
		return &exit{code: 137, reason: "OOMKilled"}
	default:
		return nil
	}
}
