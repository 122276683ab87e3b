package node

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// Program is one that a test runs on a node: in its namespaces, and gone with it.
type Program struct{ process *process }

// Run starts a program on the node, and appends what it says to the file log.
func (n *Node) Run(log string, argv ...string) (*Program, error) {
	p, err := n.run(log, nil, argv...)
	if err != nil {
		return nil, err
	}
	return &Program{p}, nil
}

// Signal sends one, if the program has not ended.
func (p *Program) Signal(s syscall.Signal) { _ = p.process.command.Process.Signal(s) }

// Done is closed when the program has ended.
func (p *Program) Done() <-chan struct{} { return p.process.done }

// ExitCode is that of a program that is Done; -1 if a signal ended it.
func (p *Program) ExitCode() int { return p.process.command.ProcessState.ExitCode() }

// Usage is what the processes of a node that run now have taken.
type Usage struct {
	Processor time.Duration // since each began
	Memory    int64         // bytes; of what several share, each has its part
}

// Usage adds up what the node's processes take. What ended meanwhile does not count.
func (n *Node) Usage() (Usage, error) {
	pids, err := trace.Processes(n.Dir)
	if err != nil {
		return Usage{}, err
	}
	var u Usage
	const ticks = 100 // a second, USER_HZ
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		stat, _ := os.ReadFile(filepath.Join(dir, "stat")) // it may have ended
		if _, after, found := strings.Cut(string(stat), ") "); found {
			for _, field := range strings.Fields(after)[11:13] { // utime and stime, proc(5)
				n, _ := strconv.Atoi(field)
				u.Processor += time.Duration(n) * time.Second / ticks
			}
		}
		rollup, _ := os.ReadFile(filepath.Join(dir, "smaps_rollup"))
		for line := range strings.Lines(string(rollup)) {
			if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "Pss:" {
				kilobytes, _ := strconv.ParseInt(fields[1], 10, 64)
				u.Memory += kilobytes << 10
			}
		}
	}
	return u, nil
}
