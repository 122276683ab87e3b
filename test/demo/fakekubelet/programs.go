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

// simulateProgram returns how a command exits, or nil if it keeps running.
func simulateProgram(command []string, isTemporary bool) *corev1.ContainerStateTerminated {
	switch {
	case len(command) > 0 && command[0] == "kube-scheduler":
		return simulateScheduler(command)
	case slices.Contains(command, "--version"):
		return &corev1.ContainerStateTerminated{Reason: "Completed", Message: versionOutput}
	case isTemporary:
		// A temporary server would never respond. Being killed makes its rehearsal inconclusive at once.
		return &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}
	default:
		return nil
	}
}

// simulateScheduler behaves like the real kube-scheduler, which parses all flags, then handles --version, and only then
// opens its port (cmd/kube-scheduler/app/server.go).
func simulateScheduler(command []string) *corev1.ContainerStateTerminated {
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
			return &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "Error: unknown flag: " + name}
		}
	}
	switch {
	case printsVersion:
		return &corev1.ContainerStateTerminated{Reason: "Completed", Message: versionOutput}
	case port == kubeProxyPort:
		return &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "listen tcp 127.0.0.1:" + port + ": bind: address already in use"}
	default:
		return nil
	}
}
