package health

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Started is a kubelet that runs, as it was started.
type Started struct {
	process
	Arguments []string // its command line, without the program
	Folder    string   // its working directory, where relative paths in the arguments start
}

// Runs reports whether this process has not ended since.
func (s Started) Runs() bool {
	now, err := identify(s.PID)
	return err == nil && now == s.process
}

// KubeletAt finds the kubelet whose healthz is at a URL on this machine.
func KubeletAt(healthz string) (Started, error) {
	found, err := listener(healthz, 0)
	if err != nil {
		return Started{}, err
	}
	return started(found.PID)
}

// OnlyKubelet finds the one process called kubelet that shares this machine's network with us.
func OnlyKubelet() (Started, error) {
	ours, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return Started{}, err
	}
	kubelets, _ := processes()
	var only Started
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
			return Started{}, errors.New("several kubelets run on this machine")
		}
	}
	if only.PID == 0 {
		return Started{}, errors.New("no kubelet runs on this machine")
	}
	return only, nil
}

// started reads how a process was started. It refuses processes of other users and in containers, since the flags tell root where to write.
func started(pid int) (Started, error) {
	if err := isOurs(pid); err != nil {
		return Started{}, err
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return Started{}, err
	}
	folder, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	if err != nil {
		return Started{}, err
	}
	itself, err := identify(pid)
	if err != nil {
		return Started{}, err
	}
	words := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	if words[0] == "" { // execve(2) names a process before it gives it its arguments: after a boot the disk may come between
		return Started{}, fmt.Errorf("process %d is only just being started", pid)
	}
	return Started{process: itself, Arguments: words[1:], Folder: folder}, nil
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
