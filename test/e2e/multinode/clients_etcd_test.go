//go:build e2efleet

package multinode

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/released"
)

// TestClients_DuringChangeOfEtcd measures a good flag of etcd and one that makes it exit, on three nodes whose API servers use
// only their own member. The last release follows on the same cluster. It interrupts only an API server that has run for ten
// minutes, so it is told to do so always, which is its best case.
func TestClients_DuringChangeOfEtcd(t *testing.T) {
	ctx := limit(t, 30*time.Minute)
	releasedPerch := released.BuildBinary(t)
	w := newImportedWorld(ctx, t, localEtcdSettings)
	w.adoptWithSlots(ctx, "")
	for i, build := range []string{"this build", released.Version} {
		if build == released.Version {
			w.onAllNodes(func(m *cluster.Member) error { return switchToAlwaysInterrupting(m.Agent(), releasedPerch) })
		}
		addFlag := func(flag string) string {
			const command = "    - etcd\n"
			w.git.Repo.Edit("base/etcd.yaml", command, command+"    - "+flag+"\n")
			return w.git.CommitAll("Change etcd")
		}
		w.run(build+": a good flag", func(*testing.T) {
			w.observeClients(ctx, func() { w.awaitAll(addFlag(fmt.Sprintf("--max-wals=%d", 6+i)), 10*time.Minute) })
		})
		w.run(build+": etcd exits", func(*testing.T) {
			w.observeClients(ctx, func() {
				bad := addFlag(node.CrashingEtcdFlag)
				w.await(10*time.Minute, "the first node has rolled back", func() bool {
					return slices.ContainsFunc(w.Nodes[:], func(m *cluster.Member) bool { return hasRolledBack(m, bad) })
				})
			})
			w.git.Repo.Revert()
			w.awaitAll(w.git.Head(), 5*time.Minute)
		})
	}
}

func switchToAlwaysInterrupting(agent *cluster.Agent, program string) error {
	config, err := os.ReadFile(agent.Config)
	if err != nil {
		return err
	}
	// The last release does not know the first setting.
	edit := strings.NewReplacer(cluster.InsecureHTTPSetting, "", "runtime: {", "runtime: {interruptAPIServer: true, ")
	return errors.Join(os.WriteFile(agent.Config, []byte(edit.Replace(string(config))), 0o600), agent.SwitchProgram(program))
}

// hasRolledBack reports whether a node has installed a commit, and has finished its rollback.
func hasRolledBack(m *cluster.Member, commit string) bool {
	stored, err := m.Remembers()
	if err != nil || stored.InFlight != nil || len(stored.Rejected) == 0 {
		return false
	}
	last := stored.Rejected[len(stored.Rejected)-1]
	return last.Commit == commit && !last.Rehearsed
}
