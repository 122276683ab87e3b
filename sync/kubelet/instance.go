package kubelet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Instance is a running kubelet process and its command line.
type Instance struct {
	Process
	// Arguments is the command line without the program name.
	Arguments []string
	// WorkingDir is the directory against which relative paths in Arguments are resolved.
	WorkingDir string
}

// IsRunning reports whether the process is still running.
func (i Instance) IsRunning() bool {
	current, err := identifyProcess(i.PID)
	return err == nil && current == i.Process
}

// FindByHealthz returns the local kubelet that serves the given healthz URL.
func FindByHealthz(healthz string) (Instance, error) {
	found, err := findListener(healthz)
	if err != nil {
		return Instance{}, err
	}
	return readInstance(found.process.PID)
}

// FindByName returns the process named kubelet in the current network namespace. It returns an error unless there is
// exactly one.
func FindByName() (Instance, error) {
	ownNamespace, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return Instance{}, err
	}
	kubelets, _ := listProcesses()
	var instance Instance
	for _, pid := range kubelets {
		if namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil || namespace != ownNamespace {
			continue
		}
		candidate, err := readInstance(pid)
		switch {
		case err != nil, slices.Contains(candidate.Arguments, "--version"):
			// Skip unreadable processes and those that only print the version.
			continue
		case instance.PID == 0:
			instance = candidate
		case !slices.Equal(instance.Arguments, candidate.Arguments):
			// A process with identical arguments is a child between fork and exec, not a second kubelet.
			return Instance{}, errors.New("multiple kubelets are running on this machine")
		}
	}
	if instance.PID == 0 {
		return Instance{}, errors.New("no kubelet is running on this machine")
	}
	return instance, nil
}

// readInstance reads the command line and working directory of a process. It rejects processes that belong to another
// user or run in a container, because the flags determine where perch writes as root.
func readInstance(pid int) (Instance, error) {
	if err := checkTrusted(pid); err != nil {
		return Instance{}, err
	}
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return Instance{}, err
	}
	workingDir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	if err != nil {
		return Instance{}, err
	}
	process, err := identifyProcess(pid)
	if err != nil {
		return Instance{}, err
	}
	args := strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")
	// execve(2) sets the process name before the arguments. After a boot, disk I/O can widen that window.
	if args[0] == "" {
		return Instance{}, fmt.Errorf("process %d is still starting", pid)
	}
	return Instance{Process: process, Arguments: args[1:], WorkingDir: workingDir}, nil
}

// listProcesses returns the PIDs of processes named kubelet and of all other processes. Searching the former first
// usually avoids inspecting a hundred thousand open files.
func listProcesses() (kubelets, others []int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if name, err := os.ReadFile(dir + "/comm"); err == nil && string(name) == "kubelet\n" {
			kubelets = append(kubelets, pid)
		} else {
			others = append(others, pid)
		}
	}
	return kubelets, others
}
