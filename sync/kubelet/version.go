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

// Version returns the version of the kubelet that runs, like v1.37.2, by asking its program. It is remembered for
// as long as that process lives.
func (c *Client) Version(ctx context.Context) (string, error) {
	running, err := c.FindProcess()
	if err != nil {
		return "", err
	}
	c.mutex.Lock()
	known := c.version
	c.mutex.Unlock()
	if known.of == running {
		return known.version, nil
	}
	version, err := programVersion(ctx, running)
	if err != nil {
		return "", fmt.Errorf("ask the kubelet's program for its version: %w", err)
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.version.of, c.version.version = running, version
	return version, nil
}

// programVersion runs a process's own executable, which may differ from the file of that name by now.
func programVersion(ctx context.Context, running Process) (string, error) {
	program, err := os.Open(fmt.Sprintf("/proc/%d/exe", running.PID))
	if err != nil {
		return "", err
	}
	defer program.Close() //nolint:errcheck // only read
	if err := isOurs(running.PID); err != nil {
		return "", err
	}
	if now, err := identify(running.PID); err != nil || now != running { // so that what is open is what was checked
		return "", errors.New("the kubelet has just ended")
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, "/proc/self/fd/3", "--version")
	command.ExtraFiles = []*os.File{program} // the first becomes 3
	command.Dir, command.Env, command.WaitDelay = "/", []string{}, time.Second
	output, err := command.Output()
	if ctx.Err() != nil {
		return "", fmt.Errorf("it does not answer: %w", ctx.Err())
	}
	if err != nil {
		return "", err
	}
	version, found := strings.CutPrefix(strings.TrimSpace(string(output)), "Kubernetes ")
	if !found || !strings.HasPrefix(version, "v") {
		return "", fmt.Errorf("it says %q", output)
	}
	return version, nil
}

// isOurs returns nil if a process belongs to our own user, outside of any container. Another process could listen at the kubelet's port while the
// FindProcess is down, and perch must not run its program as root.
func isOurs(pid int) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	us := strconv.Itoa(os.Geteuid())
	for line := range strings.Lines(string(status)) {
		if ids, found := strings.CutPrefix(line, "Uid:"); found && slices.ContainsFunc(strings.Fields(ids), func(id string) bool { return id != us }) {
			return fmt.Errorf("process %d, which listens in the kubelet's place, is another user's", pid)
		}
	}
	theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid))
	if err != nil {
		return err
	}
	ours, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return err
	}
	if theirs != ours {
		return fmt.Errorf("process %d, which listens in the kubelet's place, is in a container", pid)
	}
	return nil
}
