package main

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// versionOutput is the output of every simulated component for --version.
const versionOutput = "Kubernetes v1.37.2"

// simulateScheduler returns how a kube-scheduler with the given command exits, or nil if it keeps running. Like the real
// one, it parses all flags, then handles --version, and only then reads files (cmd/kube-scheduler/app/server.go).
func simulateScheduler(command []string) *corev1.ContainerStateTerminated {
	if len(command) == 0 {
		return nil
	}
	printsVersion := false
	configFile := ""
	for _, argument := range command[1:] {
		switch name, value, _ := strings.Cut(argument, "="); name {
		case "--version":
			printsVersion = true
		case "--config":
			configFile = value
		case "--kubeconfig", "--leader-elect", "--v":
		default:
			return &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "Error: unknown flag: " + name}
		}
	}
	switch {
	case printsVersion:
		return &corev1.ContainerStateTerminated{Reason: "Completed", Message: versionOutput}
	case configFile != "": // The demo's Pod mounts no files.
		return &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "open " + configFile + ": no such file or directory"}
	default:
		return nil
	}
}
