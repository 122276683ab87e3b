package kubelet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cachedVersion is the version that a kubelet process reported.
type cachedVersion struct {
	process Process
	value   string
}

// Version returns the version of the running kubelet, such as v1.37.2, by running its executable with --version. The
// result is cached for the lifetime of the kubelet process.
func (c *Client) Version(ctx context.Context) (string, error) {
	process, err := c.FindProcess()
	if err != nil {
		return "", err
	}
	c.mutex.Lock()
	cached := c.version
	c.mutex.Unlock()
	if cached.process == process {
		return cached.value, nil
	}
	version, err := queryVersion(ctx, process)
	if err != nil {
		return "", fmt.Errorf("run kubelet --version: %w", err)
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.version = cachedVersion{process: process, value: version}
	return version, nil
}

// queryVersion runs the executable of a process with --version. It uses /proc/PID/exe, because the file on disk may
// have been replaced since the process started.
func queryVersion(ctx context.Context, process Process) (string, error) {
	executable, err := os.Open(fmt.Sprintf("/proc/%d/exe", process.PID))
	if err != nil {
		return "", err
	}
	defer executable.Close() //nolint:errcheck // The file is only read.
	if err := checkTrusted(process.PID); err != nil {
		return "", err
	}
	// Make sure that the PID was not reused, so that the open executable belongs to the process that was checked.
	if current, err := identifyProcess(process.PID); err != nil || current != process {
		return "", errors.New("the kubelet has exited")
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, "/proc/self/fd/3", "--version")
	// The first extra file becomes file descriptor 3.
	command.ExtraFiles = []*os.File{executable}
	command.Dir = "/"
	command.Env = []string{}
	command.WaitDelay = time.Second
	output, err := command.Output()
	if ctx.Err() != nil {
		return "", fmt.Errorf("the command did not finish: %w", ctx.Err())
	}
	if err != nil {
		return "", err
	}
	version, found := strings.CutPrefix(strings.TrimSpace(string(output)), "Kubernetes ")
	if !found || !strings.HasPrefix(version, "v") {
		return "", fmt.Errorf("unexpected output %q", output)
	}
	return version, nil
}

// checkTrusted returns an error unless a process belongs to the current user and PID namespace. Any process could
// listen on the kubelet's port while the kubelet is down, and perch must not run its executable as root.
func checkTrusted(pid int) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	ownUID := strconv.Itoa(os.Geteuid())
	for line := range strings.Lines(string(status)) {
		if ids, found := strings.CutPrefix(line, "Uid:"); found && slices.ContainsFunc(strings.Fields(ids), func(id string) bool { return id != ownUID }) {
			return fmt.Errorf("process %d is not trusted as the kubelet: it belongs to another user", pid)
		}
	}
	namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid))
	if err != nil {
		return err
	}
	ownNamespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return err
	}
	if namespace != ownNamespace {
		return fmt.Errorf("process %d is not trusted as the kubelet: it runs in a container", pid)
	}
	return nil
}
