package lifecycle

// These are the names of the checks that delay a revision. They appear in JSON output and on Nodes. Do not change them.
const (
	CheckHold        = "hold"        // An operator holds the node.
	CheckPodHold     = "podHold"     // An operator holds a Pod that would change.
	CheckVersion     = "version"     // A control-plane version was changed outside of Git.
	CheckWindow      = "window"      // No maintenance window is open.
	CheckEtcd        = "etcd"        // etcd cannot spare this node's member.
	CheckPeers       = "peers"       // The API server of another node is not ready.
	CheckSkew        = "skew"        // The versions or keys on other nodes do not allow the change yet.
	CheckKeys        = "keys"        // The change drops an encryption key, and the search of etcd has not finished.
	CheckBarrier     = "barrier"     // Other nodes have not reached a barrier, or the node cannot tell.
	CheckSlot        = "turn"        // The node has no rollout slot.
	CheckStandIn     = "standIn"     // A regular Pod has yet to start or terminate.
	CheckImages      = "images"      // An image is unavailable.
	CheckEdits       = "edits"       // Another process keeps editing the manifest directory.
	CheckRegression  = "regression"  // The change cannot be undone, and a Pod has been failing since an earlier one.
	CheckMaintenance = "maintenance" // The kubelet is not ready yet after a maintenance.
	CheckRestartable = "restart"     // The node differs from its confirmed revision, so no Pod is restarted.
)

// These are the names of the checks that can only refuse a revision.
const (
	CheckBlocked   = "blocked"
	CheckGuard     = "guard"
	CheckSecrets   = "secrets"
	CheckRehearsal = "rehearsal"
)

// WaitingForFix is published in place of a check by a node that has refused a commit or failed to apply it.
const WaitingForFix = "fix"
