package fakes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// HostFileKubelet runs temporary Pods, whose programs exit if a flag names /host/config, and that file has the content "broken".
type HostFileKubelet struct {
	*Kubelet
	// HostDir is mounted at /host.
	HostDir string
}

// APIServerYAML returns the manifest of an API server that mounts HostDir.
func (k HostFileKubelet) APIServerYAML(flags string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  hostNetwork: true
  volumes: [{name: host, hostPath: {path: %q}}]
  containers:
  - name: main
    image: kube-apiserver:v1.37.2
    command: [kube-apiserver, %s]
    volumeMounts: [{name: host, mountPath: /host}]
`, k.HostDir, flags)
}

// HostFileFlag makes a program read the file config in HostDir.
const HostFileFlag = "--authentication-config=/host/config"

// ExitedContainers implements temppod.Node.
func (k HostFileKubelet) ExitedContainers(ctx context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	k.NotifyChange()
	exits, err := k.Kubelet.ExitedContainers(ctx, manifest)
	content, _ := os.ReadFile(filepath.Join(k.HostDir, "config")) // The file is optional.
	for _, container := range manifest.Pod.Spec.Containers {
		readsFile := slices.Contains(container.Command, HostFileFlag) && !slices.Contains(container.Command, "--version")
		if exits != nil && readsFile && string(content) == "broken" {
			exits[container.Name] = kubelet.Exit{Code: 1, Log: "Error: invalid secret configuration\n"}
		}
	}
	return exits, err
}
