package node

import "syscall"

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
