package assembly

import (
	"context"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// restoreStandInInterval is how often a suspended agent checks its stand-ins.
const restoreStandInInterval = 10 * time.Second

// awaitRestore waits until no restore of etcd is unfinished, and returns false if the context is canceled first. Meanwhile it
// runs the stand-ins, because the control plane that the restore starts may be reachable only through one.
func awaitRestore(ctx context.Context, c config.AgentConfiguration, options Options) bool {
	options.ReadOnly = true
	node, err := Assemble(c, options)
	if err != nil {
		options.Log.WithError(err).Warn("no stand-in will start until the restore has finished")
	} else {
		defer node.Close() //nolint:errcheck // A read-only node has nothing to save.
	}
	var checkedAt time.Time
	for checkNoRestore(c.State.Dir, options.Log) != nil {
		options.OnHeartbeat(0)
		if node != nil && time.Since(checkedAt) >= restoreStandInInterval {
			node.Agent.Rollout.StandIns().SyncDuringRestore(ctx)
			checkedAt = time.Now()
		}
		if !wait.Sleep(ctx, restoreCheckInterval) {
			return false
		}
	}
	return true
}

// checkNoRestore is like state.CheckNoRestore, but first ends a restore whose data has been replaced. The node stays held.
func checkNoRestore(stateDir string, log logrus.FieldLogger) error {
	isEnded, err := etcd.EndReplacedRestore(stateDir)
	if err != nil {
		return fmt.Errorf("end the unfinished restore of etcd: %w", err)
	}
	if isEnded {
		log.Warn("ended the unfinished restore of etcd, because the member's data has been replaced")
	}
	return state.CheckNoRestore(stateDir)
}
