package clusterchecks

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// This file recognizes a proxy for the API whose configuration is a file on the host, as Kubespray's is.

const (
	maxConfigBytes = 256 << 10
	// maxConfigEntries limits the search of a directory, which may hold a Pod's data.
	maxConfigEntries = 1000
	// mountSearchTimeout limits the search of one mount, which may be on a network file system that is gone.
	mountSearchTimeout = 2 * time.Second
)

// nonConfigPattern matches the paths of the kernel's files, of logs and of kubeconfigs.
var nonConfigPattern = regexp.MustCompile(`^/(proc|sys|dev|var/log)(/|$)|/logs?$|[._]log([.-][0-9][^/]*)?$|kubeconfig[^/]*$`)

// mayListenOn reports whether a Pod uses the host's network, and mounts a configuration file that may name a port.
func mayListenOn(m render.Manifest, port string) bool {
	if !m.Pod.Spec.HostNetwork {
		return false
	}
	for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		for _, mount := range container.VolumeMounts {
			if slices.ContainsFunc(m.Pod.Spec.Volumes, func(v corev1.Volume) bool {
				return v.Name == mount.Name && v.HostPath != nil && mayMountNamePort(*v.HostPath, mount.SubPath, port)
			}) {
				return true
			}
		}
	}
	return false
}

// mayMountNamePort also counts a mount that hangs, and a single file that cannot be read. The agent's service cannot read the
// private files of other users, and its sandbox hides some paths.
func mayMountNamePort(volume corev1.HostPathVolumeSource, subPath, port string) bool {
	var isNamed bool
	var err error
	done := make(chan struct{})
	go func() { // A blocked system call cannot be canceled, so this goroutine may be left behind.
		defer close(done)
		isNamed, err = searchConfig(filepath.Join(volume.Path, subPath), port, 0)
	}()
	select {
	case <-done:
	case <-time.After(mountSearchTimeout):
		return true
	}
	if errors.Is(err, fs.ErrNotExist) {
		return *cmp.Or(volume.Type, new(corev1.HostPathUnset)) == corev1.HostPathFile
	}
	return isNamed || err != nil
}

// searchConfig reports whether a configuration file, or one in a directory, names a port. Below the mount, it enters only
// directories such as conf.d. It ignores what it cannot read in a directory, where that is usually a key.
func searchConfig(path, port string, depth int) (bool, error) {
	if nonConfigPattern.MatchString(path) {
		return false, nil
	}
	isSearched := depth == 0 || (depth == 1 && filepath.Ext(path) == ".d")
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return false, err
	case info.IsDir() && isSearched:
		return slices.ContainsFunc(listEntries(path), func(name string) bool {
			isNamed, _ := searchConfig(filepath.Join(path, name), port, depth+1)
			return isNamed
		}), nil
	case !info.Mode().IsRegular(), info.Size() > maxConfigBytes:
		return false, nil
	}
	data, err := os.ReadFile(path)
	if isBinary := bytes.Contains(data, []byte{0}); isBinary || !guard.NamesPort(render.Manifest{Data: data}, port) {
		return false, err
	}
	client, _ := kubeconfig.Parse(data) // Any other file has no contexts.
	return len(client.Contexts) == 0, nil
}

func listEntries(path string) []string {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(maxConfigEntries)
	return names
}
