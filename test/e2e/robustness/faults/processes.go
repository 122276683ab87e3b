package faults

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

// A killed service stays down, and a frozen one is not restarted, until the fault ends. systemd would step in sooner.
func init() {
	register(
		newSignal("freeze-etcd", testbed.Etcd, syscall.SIGSTOP),
		newSignal("kill-etcd", testbed.Etcd, syscall.SIGKILL), // The kubelet restarts it.
		newSignal("freeze-runtime", "containerd", syscall.SIGSTOP),
		newSignal("kill-runtime", "containerd", syscall.SIGKILL),
		newServiceSignal("freeze-kubelet", "kubelet", "STOP"),
		newServiceSignal("kill-kubelet", "kubelet", "KILL"),
		newServiceSignal("freeze-agent", "perch", "STOP"),
		newServiceSignal("kill-agent", "perch", "KILL"),
	)
}

// newServiceSignal leaves the operator's commands alone, which run the same program as the agent.
func newServiceSignal(name, unit, signal string) Fault {
	pid := fmt.Sprintf(`"$(cat /run/%s.pid)"`, unit)
	return Fault{Name: name, Inject: func(ctx context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
		return runCommands(ctx, victim, "kill -"+signal+" "+pid, "kill -CONT "+pid+" || true; systemctl start "+unit)
	}}
}

func newSignal(name, program string, signal syscall.Signal) Fault {
	fault := Fault{Name: name}
	if program == testbed.Etcd {
		fault.Pod = program
	}
	fault.Inject = func(ctx context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
		resume := func() error {
			err := sendSignal(victim, program, syscall.SIGCONT)
			if err != nil && program == "containerd" && victim.IsOn() {
				return victim.Host.StartRuntime(ctx)
			}
			return nil // The kubelet restarts an etcd that has ended, and a boot starts the runtime.
		}
		return resume, testbed.Await(ctx, func() error { return sendSignal(victim, program, signal) }) // The program may be restarting.
	}
	return fault
}

func sendSignal(m *testbed.Machine, program string, signal syscall.Signal) error {
	pids, err := m.Host.FindProcesses(program)
	if err == nil && len(pids) == 0 {
		return fmt.Errorf("%s is not running on %s", program, m.Name)
	}
	for _, pid := range pids {
		err = errors.Join(err, syscall.Kill(pid, signal))
	}
	return err
}
