package faults

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

func init() {
	register(
		Fault{Name: "partition", Inject: pullCable},
		newFilter("cut-peer-port", testbed.Etcd, "tcp dport 2380", "tcp sport 2380"),
		newFilter("cut-api-port", testbed.APIServer, "tcp dport 6443"),
		newFilter("packet-loss", "", "numgen random mod 100 < 30"),
	)
}

func pullCable(_ context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
	return victim.Plug, victim.Unplug()
}

// newFilter drops the matching packets that reach the victim from other machines. The rules are in the victim's network namespace.
func newFilter(name, pod string, matches ...string) Fault {
	rules := "add table ip fault; add chain ip fault arrivals { type filter hook prerouting priority -300; }"
	for _, match := range matches {
		rules += "; add rule ip fault arrivals iifname eth0 " + match + " drop"
	}
	return Fault{Name: name, Pod: pod, Inject: func(ctx context.Context, _ *testbed.Testbed, victim *testbed.Machine) (func() error, error) {
		return runCommands(ctx, victim, fmt.Sprintf("nft '%s'", rules), "nft delete table ip fault")
	}}
}
