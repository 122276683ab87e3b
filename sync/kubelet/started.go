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

// Instance is a kubelet that runs, as it was started.
type Instance struct {
	Process
	Arguments  []string // its command line, without the program
	WorkingDir string   // its working directory, where relative paths in the arguments start
}

// IsRunning reports whether this process has not ended since.
func (s Instance) IsRunning() bool {
	now, err := identify(s.PID)
	return err == nil && now == s.Process
}

// FindByHealthz finds the kubelet whose healthz is at a URL on this machine.
func FindByHealthz(healthz string) (Instance, error) {
	found, err := listener(healthz, 0)
	if err != nil {
		return Instance{}, err
	}
	return started(found.PID)
}

// FindByName finds the one process called kubelet that shares this machine's network with us.
func FindByName() (Instance, error) {
	ours, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return Instance{}, err
	}
	kubelets, _ := processes()
	var only Instance
	for _, pid := range kubelets {
		if network, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil || network != ours {
			continue
		}
		found, err := started(pid)
		switch {
		case err != nil, slices.Contains(found.Arguments, "--version"): // the latter only prints its version
			continue
		case only.PID == 0:
			only = found
		case !slices.Equal(only.Arguments, found.Arguments): // else it is a child between fork and exec
			return Instance{}, errors.New("several kubelets run on this machine")
		}
	}
	if only.PID == 0 {
		return Instance{}, errors.New("no kubelet runs on this machine")
	}
	return only, nil
}

// started reads how a process was started. It refuses processes of other users and in containers, since the flags tell root where to write.
func started(pid int) (Instance, error) {
	if err := isOurs(pid); err != nil {
		return Instance{}, err
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return Instance{}, err
	}
	folder, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	if err != nil {
		return Instance{}, err
	}
	itself, err := identify(pid)
	if err != nil {
		return Instance{}, err
	}
	words := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	if words[0] == "" { // execve(2) names a process before it gives it its arguments: after a boot the disk may come between
		return Instance{}, fmt.Errorf("process %d is only just being started", pid)
	}
	return Instance{Process: itself, Arguments: words[1:], WorkingDir: folder}, nil
}

// processes lists all processes, those called kubelet apart: a node has a hundred thousand open files to look through.
func processes() (kubelets, others []int) {
	folders, _ := filepath.Glob("/proc/[0-9]*")
	for _, folder := range folders {
		pid, _ := strconv.Atoi(filepath.Base(folder))
		if name, err := os.ReadFile(folder + "/comm"); err == nil && string(name) == "kubelet\n" {
			kubelets = append(kubelets, pid)
		} else {
			others = append(others, pid)
		}
	}
	return kubelets, others
}
