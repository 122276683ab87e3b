package lifecycle

// These are the names of the checks that delay a revision. They appear in JSON output and on Nodes. Do not change them.
const (
	CheckHold        = "hold"        // An operator holds the node.
	CheckPodHold     = "podHold"     // An operator holds a Pod that would change.
	CheckVersion     = "version"     // A control-plane version was changed outside of Git.
	CheckWindow      = "window"      // No maintenance window is open.
	CheckPause       = "pause"       // The fleet file pauses a node that has no rollout slots.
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
	CheckMaintenance = "maintenance" // The kubelet or the runtime is not ready yet after a boot, a restart or a maintenance.
	CheckHostFiles   = "hostFiles"   // A working Pod could not start again with the files on the host.
	CheckRuntime     = "runtime"     // The node could not start a container, so a stopped Pod might not return.
	CheckRehearsal   = "rehearsal"   // The rehearsal did not finish. One that fails refuses the revision.
	CheckConnection  = "connection"  // Nothing listens at an address that the revision introduces.
	CheckRestartable = "restart"     // The node differs from its confirmed revision, so no Pod is restarted.
)

// These are the names of the checks that can only refuse a revision.
const (
	CheckBlocked = "blocked"
	CheckGuard   = "guard"
	CheckSecrets = "secrets"
)

// WaitingForFix is published in place of a check by a node that has refused a commit or failed to apply it.
const WaitingForFix = "fix"

// WaitReason describes why a revision is waiting.
type WaitReason struct {
	// Summary is what the fleet shows for a node that has published no message. It is empty if the fleet can derive a better one.
	Summary string
	// NextStep is the advice of `perch status`, unless that depends on more than the reason.
	NextStep string
	// NeedsFix is true if neither time nor another node will end the wait.
	NeedsFix bool
}

// WaitReasons holds every reason for which a revision can wait, by the name of its check.
var WaitReasons = map[string]WaitReason{
	// Only the node knows how its hold ends: `perch release` does not remove a hold file, and needs the name of a held Pod.
	CheckHold:    {Summary: "held by an operator; run `perch status` on the node for next steps"},
	CheckPodHold: {Summary: "a Pod is held by an operator; run `perch status` on the node for next steps"},
	CheckVersion: {
		Summary:  "a control plane version was changed outside of Git, for example by kubeadm upgrade; run `perch status` on the node for next steps",
		NeedsFix: true,
	},
	CheckWindow: {Summary: "waiting for its maintenance window"},
	CheckPause: {
		Summary:  "paused by the fleet file",
		NextStep: "push a commit that removes `pause: true`; to start the change on this node only, run `perch sync --alone`",
	},
	CheckEtcd: {
		Summary:  "waiting until it is safe to change this etcd member; run `perch status` on the node for details",
		NextStep: "fix the etcd problem shown above; the change then continues automatically",
	},
	CheckPeers: {
		Summary:  "waiting for the API servers of the other control plane nodes to be ready; run `perch status` on the node for details",
		NextStep: "the change starts when the other API servers are ready; to start it now, run `perch sync --alone`",
	},
	CheckSkew: {
		Summary:  "waiting until the versions and keys on the other nodes allow this change; run `perch status` on the node for details",
		NextStep: "the change starts when the other nodes have caught up; `perch fleet status` shows their progress",
	},
	CheckKeys: {
		Summary:  "the change drops an encryption key, so it waits until etcd has been searched for objects that need it",
		NextStep: "the change starts once perch has read all objects in etcd, and has found none that needs the key",
	},
	CheckBarrier: {NextStep: "the change starts when the other nodes have caught up; `perch fleet status` shows their progress"},
	CheckSlot:    {NextStep: "the change starts when a rollout slot is free; `perch fleet status` shows the current holders. If the API server is unreachable without this change, run `perch sync --alone`"},
	CheckStandIn: {Summary: "waiting for a regular Pod to start or terminate; run `perch status` on the node for details"},
	CheckImages: {
		Summary:  "an image is unavailable; run `perch status` on the node for details",
		NeedsFix: true,
	},
	CheckEdits: {
		Summary:  "another process keeps editing the manifest directory; run `perch status` on the node for details",
		NeedsFix: true,
	},
	CheckHostFiles: {
		Summary:  "a working Pod could not start again with the files on the node; run `perch status` on the node for details",
		NextStep: "repair the file on this node; perch tries again every hour, when a file in the Pod's flags changes, and after `perch retry`",
		NeedsFix: true,
	},
	CheckRuntime: {
		Summary:  "the node could not start a container, or lacks the space for one, so it stops no working Pod; run `perch status` on the node for details",
		NextStep: RuntimeAdvice,
		NeedsFix: true,
	},
	CheckRehearsal: {
		Summary:  "its rehearsal did not finish for lack of time, memory or room; run `perch status` on the node for details",
		NextStep: RehearsalAdvice,
		NeedsFix: true,
	},
	CheckConnection: {
		Summary:  "nothing listens at an address that the commit introduces; run `perch status` on the node for details",
		NextStep: "start the server at the address shown above, and the change continues automatically; if the address is wrong, push a fix",
		NeedsFix: true,
	},
	CheckRegression:  {Summary: "the change cannot be undone, so it waits while a Pod has been failing since an earlier one; run `perch status` on the node for details"},
	CheckMaintenance: {Summary: "waiting for the kubelet or the container runtime to start; run `perch status` on the node for details"},
	WaitingForFix: {
		Summary:  "the commit cannot be applied; run `perch status` on the node for details",
		NeedsFix: true,
	},
}

// EtcdFixAdvice accompanies the waits for etcd that have no override.
const EtcdFixAdvice = `if an earlier commit has harmed etcd, see "A fix waits for etcd" in docs/special-cases.md`

// RuntimeAdvice accompanies the wait for a node that could not start a container.
const RuntimeAdvice = "check that the container runtime has its pause image or can pull it, and that the disks have space; " +
	"`journalctl -u kubelet -g perch-rehearsal` has the cause; perch tries again every few minutes, and after `perch retry`"

// ForceRollbackAdvice accompanies RuntimeAdvice if an automatic rollback is waiting.
const ForceRollbackAdvice = "to stop the working Pods anyway, run `perch sync --alone`"

// RehearsalAdvice accompanies the wait for a rehearsal that did not finish.
const RehearsalAdvice = "perch tries again every few minutes, with more time after a timeout; relieve the node and run " +
	"`perch retry`; `perch sync --alone` applies the commit untested without regard to other nodes, so run it on one node " +
	"at a time; with rollout slots, those with the same role then follow"
