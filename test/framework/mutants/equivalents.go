package main

const (
	policy    = "sync/rollout/ledger PolicyFor: "
	check     = "sync/rollout/safeguard read: "
	sameEnds  = "Both ends of such a change are the same revision, so it has no new Pod, and nothing to return to."
	noOldPods = "A bootstrap replaces no Pod; with one, the change would be an update."
)

// equivalents maps the name of each mutant that cannot change the behavior to the reason. These mutants run too, and must survive.
var equivalents = map[string]string{
	policy + "Bootstrap.NeedsBaseline is false":                    noOldPods,
	policy + "Bootstrap.KeepsLastAPIServer is true":                "A bootstrap starts on a node without an API server.",
	"sync/rollout wouldRollbackStopAPIServer: err != nil is false": "The scan of an unreadable directory has no Pods, so every server counts as replaced.",
	policy + "DriftRepair.canRollBack is true":                     sameEnds,
	policy + "Revert.canRollBack is true":                          sameEnds,
	policy + "Restart.canRollBack is true":                         sameEnds,

	check + "Leaders applies to bootstrap":      noOldPods,
	check + "Snapshot exempts bootstrap":        noOldPods,
	check + "ReplacedKeys applies to all kinds": "No other kind replaces a change, so it has no keys of one to ask for.",
	check + "StartTest applies to bootstrap":    noOldPods,
	check + "StartTest applies to driftRepair":  "A drift repair is neither rehearsed nor begun on a held node.",
	check + "Rehearsal applies to driftRepair":  sameEnds,
	check + "Rehearsal applies to revert":       sameEnds,

	"sync/rollout omitUnhealthyPods: len(pods) == 0 is false": "The health of no Pods omits none, so the condition only saves a request.",

	"sync/rollout excuse: time.Since(w.lackedQuorumAt) > period is true": "Another sample can only confirm an outage that is already known.",
	"sync/rollout checkNoPeerIsGone: err != nil is false":                "After an error, no peer is listed, or the context has ended, which runChecks reports.",

	"sync/rollout markDegraded: t.Rollback.Obstacle == state.ObstacleSpace is true": "Only IsPostponed reads AwaitsSpace, " +
		"and any other obstacle of a rollback that has only waited sets another field that it reads.",
	"sync/rollout markDegraded: t.Rollback.Obstacle == state.ObstacleRuntime is true": "Only IsPostponed reads AwaitsRuntime, " +
		"and any other obstacle of a rollback that has only waited sets another field that it reads.",
	"sync/rollout listReplacedPods: change.Action != manifestdir.Add is true": "Only the addition of a split change has " +
		"an old Pod, which its removal lists too. A restart splits no change, and for a commit a duplicate has no effect.",
	"sync/rollout listBrokenPods: len(pods) > 0 is true": "Without Pods none is broken, " +
		"so the condition only saves a request.",
	"sync/rollout checkRestartedPodsStart: len(pods) == 0 is false": "Without Pods no start test runs, " +
		"so the condition only saves requests.",
	"sync/rollout drainServers: !isEtcdChange(change) is false": "Only a change of etcd plans an interruption, " +
		"so the condition only saves requests.",
	"sync/rollout takeEarlyAttempt: pf.early.serverStart != nil is true": "A forgotten start of the API server is " +
		"rehearsed again, so the condition only saves time.",
	"sync/rollout beginCheck: !w.isLimited is false": "A server that a check includes without a budget gets none later " +
		"in that change, so the condition only saves requests.",
	"sync/rollout beginCheck: canRollBack is true": "Only a server that differs from the one in the rollback target has " +
		"a budget. A rollback, and a change that cannot be rolled back, install no such server.",
	"sync/rollout/clusterchecks resolveAfterFailure: err == nil is true": "A failed lookup returns no addresses, " +
		"so it would add none.",
	"sync/rehearsal judgeTimeouts: slow == nil is false": "Without a timeout, the comparison has no Pods and no " +
		"results, so the condition only saves an empty run.",
	"sync/fleet HasConfirmingPeer: err == nil is true": "An agent lists the Nodes in one page, so an error leaves none.",
	"sync/state ListFollowedPlainHTTP: err != nil is false": "After an error the state is empty, " +
		"so the other condition returns the same error.",
	"sync/temppod needsMoreTime: w.patience > 0 is true": "Without patience, the time ends no later than Timeout " +
		"after the start, and no caller of Await waits for less.",

	"sync/agent observe: k.observed == revision.Commit is false": "A commit has the same settings in each poll, " +
		"so the condition only saves work.",
	"sync/agent observe: !k.record.InProgress.BelongsTo(&change.To) is false": "The settings of an abandoned change " +
		"are used only if the node confirms their commit, and are right in that case.",
	"sync/agent observe: id != k.record.InProgress.ID is false": "Settings are looked up by their ID, " +
		"so the condition only frees memory before the change ends.",

	"cmd/perch/internal/node/restore installFiles: err == nil is true": "After an error, the contents name no node, so they are not this node's.",

	"sync/guard findReadOnlyEtcdData: !controlplane.HasComponent(m.Pod, etcd) is false": "Without a member, " +
		"no mount is examined, so none is read-only.",

	"sync/fleet/rule checkBlocked: len(f.RolledBack)+len(f.Departed) > 0 is true": "The condition only saves a copy of the list.",
	"sync/route isFinished: len(p.voters) == 0 is false":                          "Without voters there is no majority either, so the condition only saves a search of the history.",
	"sync/etcd inspectWithoutMember: err != nil is false":                         "After an error, the cluster has no members or the context has ended, so the local member has no status and does not count as cut off.",
}
