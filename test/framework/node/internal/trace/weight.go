package trace

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// containerShares is the CPU weight of the containers of all nodes together. The default of 1024 is that of a single kubelet,
// containerd or test, since each has its own session (sched(7), "The autogroup feature"). With that weight, an API server beside
// four other nodes needs a minute to start instead of ten seconds.
const containerShares = "8192"

// placeholderGroup stays empty. It keeps other nodes from removing its parent, with the weight, while no container runs.
func placeholderGroup(dir string) string { return filepath.Join("k8s.io", programGroup(dir)) }

// raiseContainerWeight applies containerShares on a machine with cgroup v1.
func raiseContainerWeight(dir string) error {
	const hierarchy = cgroupMount + "/cpu"
	for {
		if _, err := os.Stat(hierarchy + "/cpu.shares"); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		group := filepath.Join(hierarchy, placeholderGroup(dir))
		err := os.MkdirAll(group, 0o755)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
			continue // Another node has just removed the parent.
		}
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(filepath.Dir(group), "cpu.shares"), []byte(containerShares), 0o644)
	}
}
