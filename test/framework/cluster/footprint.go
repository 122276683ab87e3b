package cluster

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Footprint is what a running cluster has on this machine, to be looked for when it is gone.
type Footprint struct {
	Dirs       []string
	Namespaces []string
	Device     string
}

// Footprint takes it of a running cluster.
func (c *Cluster) Footprint() (Footprint, error) {
	dir, namespace, device := c.Switch.Trace()
	f := Footprint{[]string{dir}, []string{namespace}, device}
	for _, m := range c.Nodes {
		namespace, err := m.Namespace()
		if err != nil {
			return f, err
		}
		f.Dirs, f.Namespaces = append(f.Dirs, m.Dir), append(f.Namespaces, namespace)
	}
	return f, nil
}

// Remains lists what is still there: folders, mounts, processes, namespaces and the interface. The kernel removes a namespace and its interfaces a
// moment after the last process in it, so it is asked for up to ten seconds.
func (f Footprint) Remains() []string {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		if left := f.Now(); len(left) == 0 || time.Now().After(end) {
			return left
		}
	}
}

// Now lists what is there at this moment.
func (f Footprint) Now() []string {
	var left []string
	for _, dir := range f.Dirs {
		if _, err := os.Lstat(dir); !os.IsNotExist(err) {
			left = append(left, dir)
		}
	}
	if _, err := net.InterfaceByName(f.Device); err == nil {
		left = append(left, "interface "+f.Device)
	}
	if named, _ := filepath.Glob("/run/netns/*"); len(named) > 0 { // we make none
		left = append(left, named...)
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		if f.names([]byte(line)) {
			left = append(left, "mount "+line)
		}
	}
	tasks, _ := filepath.Glob("/proc/[0-9]*/task/[0-9]*")
	for _, task := range tasks {
		namespace, _ := os.Readlink(filepath.Join(task, "ns", "net")) // it may have ended
		words, _ := os.ReadFile(filepath.Join(task, "cmdline"))
		if f.names(words) || slices.Contains(f.Namespaces, namespace) {
			left = append(left, fmt.Sprintf("%s in %s: %q", task, namespace, words))
		}
	}
	return left
}

func (f Footprint) names(text []byte) bool {
	return slices.ContainsFunc(f.Dirs, func(dir string) bool { return bytes.Contains(text, []byte(dir)) })
}
