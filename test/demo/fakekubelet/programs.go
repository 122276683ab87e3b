package main

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// versionOutput is the output of every simulated component for --version.
const versionOutput = "Kubernetes v1.37.2"

// kubeProxyPort is the health port of kube-proxy, which runs on every node but is not a static Pod.
const kubeProxyPort = "10256"

// portInUseOutput is the log of a scheduler that has kube-proxy's port.
const portInUseOutput = `E0101 00:00:00.000000       1 run.go:72] "command failed" err="failed to create listener: ` +
	`failed to listen on 127.0.0.1:10256: listen tcp 127.0.0.1:10256: bind: address already in use"`

// exit is how a program has ended. As with kubeadm's Pods, its output is in the log, and not in the Pod's status.
type exit struct {
	code   int32
	reason string
	log    string
}

// simulateProgram returns how a command exits, or nil if it keeps running.
func simulateProgram(container corev1.Container, policy corev1.RestartPolicy) *exit {
	command := slices.Concat(container.Command, container.Args)
	switch {
	case len(command) > 0 && command[0] == "kube-scheduler":
		return simulateScheduler(command)
	case slices.Contains(command, "--version"):
		return &exit{reason: "Completed", log: versionOutput}
	case policy == corev1.RestartPolicyNever:
		// A temporary server would never respond. Being killed makes its rehearsal inconclusive at once.
		return &exit{code: 137, reason: "OOMKilled"}
	default:
		return nil
	}
}

// simulateScheduler behaves like the real kube-scheduler, which parses all flags, then handles --version, and only then
// opens its port (cmd/kube-scheduler/app/server.go).
func simulateScheduler(command []string) *exit {
	printsVersion := false
	port := ""
	for _, argument := range command[1:] {
		switch name, value, _ := strings.Cut(argument, "="); name {
		case "--version":
			printsVersion = true
		case "--secure-port":
			port = value
		case "--authentication-kubeconfig", "--authorization-kubeconfig", "--bind-address", "--kubeconfig", "--leader-elect", "--v":
		default:
			return &exit{code: 1, reason: "Error", log: "Error: unknown flag: " + name}
		}
	}
	switch {
	case printsVersion:
		return &exit{reason: "Completed", log: versionOutput}
	case port == kubeProxyPort:
		return &exit{code: 1, reason: "Error", log: portInUseOutput}
	default:
		return nil
	}
}
