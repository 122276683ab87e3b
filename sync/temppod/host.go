package temppod

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"

	"github.com/prometheus/procfs"

	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// Host provides access to the machine's memory, ports and files. The simulator replaces LocalHost.
type Host interface {
	// AvailableMemory returns the number of bytes that a new process can use without swapping.
	AvailableMemory() (uint64, error)
	// FreePort returns an unused TCP port on 127.0.0.1.
	FreePort() (int, error)
	// IsMissing reports whether a path is known not to exist.
	IsMissing(path string) bool
	// Get sends a GET request without credentials, and returns the status code.
	Get(ctx context.Context, url string) (int, error)
}

// LocalHost is the Host on which this process runs.
type LocalHost struct{}

// AvailableMemory implements Host.
func (LocalHost) AvailableMemory() (uint64, error) {
	_, available, err := readMemory()
	return available, err
}

// readMemory returns the memory of this machine in bytes.
func readMemory() (total, available uint64, err error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, 0, err
	}
	info, err := proc.Meminfo()
	if err != nil {
		return 0, 0, err
	}
	if info.MemTotalBytes == nil || info.MemAvailableBytes == nil {
		return 0, 0, errors.New("the kernel does not report the available memory")
	}
	return *info.MemTotalBytes, *info.MemAvailableBytes, nil
}

// FreePort implements Host.
func (LocalHost) FreePort() (int, error) {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return 0, fmt.Errorf("find a free port: %w", err)
	}
	return listener.Addr().(*net.TCPAddr).Port, listener.Close()
}

// kernelDirs lists the directories that PrivateDevices= and ProtectKernelModules= hide from the agent.
var kernelDirs = []string{"/dev", "/usr/lib/modules", "/lib/modules"}

// IsHiddenFromService reports whether the sandbox of the systemd unit hides a path.
func IsHiddenFromService(path string) bool {
	isKernelPath := slices.ContainsFunc(kernelDirs, func(dir string) bool { return paths.IsWithin(path, dir) })
	return isKernelPath || paths.FindHiddenDir(path) != ""
}

// IsMissing implements Host.
func (LocalHost) IsMissing(path string) bool {
	if IsHiddenFromService(path) {
		return false
	}
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// Get implements Host.
func (LocalHost) Get(ctx context.Context, url string) (int, error) {
	status, _, err := kubelet.GetLocal(ctx, url)
	return status, err
}
