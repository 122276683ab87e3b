package safeguard

import "github.com/perch-gitops/perch/sync/state"

// These are the kinds of change, under shorter names.
const (
	update      = state.KindUpdate
	bootstrap   = state.KindBootstrap
	driftRepair = state.KindDriftRepair
	rollback    = state.KindRollback
	fix         = state.KindFix
	revert      = state.KindRevert
	restart     = state.KindRestart
)

type kinds = []state.ChangeKind

// These are the sets of kinds that several checks share.
var (
	allKinds = state.ChangeKinds
	// allButRestart holds the kinds that may write another manifest.
	allButRestart = kinds{update, bootstrap, driftRepair, rollback, fix, revert}
	// ordinaryCommits holds the kind of a new commit on a node that works. Any other commit may be a repair. During a
	// bootstrap, paths, servers and the cluster itself may appear only after the first Pods.
	ordinaryCommits = kinds{update}
	// newCommits adds the first commit of a node.
	newCommits = kinds{update, bootstrap}
	// commitsAndFixes adds the commit that replaces an unfinished change.
	commitsAndFixes = kinds{update, bootstrap, fix}
	// otherRevisions holds the kinds that end at another revision than they start from.
	otherRevisions = kinds{update, bootstrap, rollback, fix}
	// plannedChanges holds the kinds that can wait, because nothing is broken.
	plannedChanges = kinds{update, restart}
	// replacements holds the kinds that replace an unfinished change.
	replacements = kinds{fix, revert}
)

// These checks run before a change is planned, so only their waivers are read.
var (
	Barrier = define(Check{
		Name:          "Barrier",
		Summary:       "the wait for the other nodes at a barrier",
		Kinds:         allButRestart,
		IsOnlyForGit:  true,
		IsWaivedAlone: true,
	})
	WaitingCommit = define(Check{
		Name:          "WaitingCommit",
		Summary:       "on a degraded node, the rule that a commit that was already waiting is no fix",
		Kinds:         kinds{fix},
		IsOnlyForGit:  true,
		IsWaivedAlone: true,
	})
)

// These checks compare the revision with this node.
var (
	Blocked = define(Check{
		Name:    "Blocked",
		Summary: "the refusal of a revision that has failed on this node",
		Kinds:   allButRestart,
	})
	Plan = define(Check{
		Name:    "Plan",
		Summary: "the refusal of a conflict with a file that perch does not manage",
		Kinds:   allKinds,
	})
	RepairedPods = define(Check{
		Name:         "RepairedPods",
		Summary:      "the wait for the Pods that another tool has upgraded, before their commit is confirmed",
		Kinds:        allButRestart,
		IsOnlyForGit: true,
	})
	ChangeNeeded = define(Check{
		Name:    "ChangeNeeded",
		Summary: "the end of a sync that has nothing to write",
		Kinds:   allButRestart,
	})
	Restartable = define(Check{
		Name:    "Restartable",
		Summary: "the wait for the end of another change, and of drift",
		Kinds:   kinds{restart},
	})
	Holds = define(Check{
		Name:    "Holds",
		Summary: "holds of the node and of Pods",
		Kinds:   allKinds,
	})
	ManualUpgrade = define(Check{
		Name:         "ManualUpgrade",
		Summary:      "the wait of a commit that would undo an upgrade by another tool",
		Kinds:        allButRestart,
		IsOnlyForGit: true,
	})
	Pause = define(Check{
		Name:          "Pause",
		Summary:       "a pause in the fleet file, on a node without rollout slots",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	Window = define(Check{
		Name:    "Window",
		Summary: "maintenance windows, which a restart has only if it is automatic",
		Kinds:   kinds{update, restart},
	})
	Kubelet = define(Check{
		Name:    "Kubelet",
		Summary: "the check that the kubelet would carry out the change",
		Kinds:   allKinds,
	})
	Guards = define(Check{
		Name:    "Guards",
		Summary: "the guards that compare manifests",
		Kinds:   allButRestart,
	})
	CommitGuards = define(Check{
		Name:    "CommitGuards",
		Summary: "the guards against harmful settings, flags that no rehearsal tests, and removing a client of the API server",
		Kinds:   newCommits,
	})
	EndpointAddress = define(Check{
		Name:         "EndpointAddress",
		Summary:      "the guard against dropping the address of the control-plane endpoint",
		Kinds:        commitsAndFixes,
		IsOnlyForGit: true,
	})
	EtcdListeners = define(Check{
		Name:    "EtcdListeners",
		Summary: "the guards against dropping an address at which clients or peers reach etcd",
		Kinds:   ordinaryCommits,
	})
	HostGuards = define(Check{
		Name:    "HostGuards",
		Summary: "the guards that inspect the node's paths and addresses",
		Kinds:   ordinaryCommits,
	})
	EndpointRetry = define(Check{
		Name:         "EndpointRetry",
		Summary:      "the refusal to retry a commit that took the control-plane endpoint away, while that is down",
		Kinds:        allButRestart,
		IsOnlyForGit: true,
	})
	AccessRetry = define(Check{
		Name:          "AccessRetry",
		Summary:       "the refusal to retry a commit that locked the agent out, while the lockout lasts",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	EtcdData = define(Check{
		Name:    "EtcdData",
		Summary: "the refusal to start etcd without its data, or below the size of its database",
		Kinds:   allButRestart,
	})
	ReadableEtcdData = define(Check{
		Name:          "ReadableEtcdData",
		Summary:       "the wait for readable etcd data before a minor upgrade",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	EtcdDowngrade = define(Check{
		Name:    "EtcdDowngrade",
		Summary: "the wait until an older etcd can start on the data",
		Kinds:   allButRestart,
	})
	Secrets = define(Check{
		Name:    "Secrets",
		Summary: "the refusal of a Secret that the node cannot decrypt",
		Kinds:   allKinds,
	})
	StandIns = define(Check{
		Name:    "StandIns",
		Summary: "the wait for the regular Pod of a stand-in",
		Kinds:   allButRestart,
	})
	BootstrapSetting = define(Check{
		Name:    "BootstrapSetting",
		Summary: "the refusal of an etcd that could create a cluster, unless the agent configuration allows that",
		Kinds:   allButRestart,
	})
	HostFiles = define(Check{
		Name:    "HostFiles",
		Summary: "the wait after a working Pod has failed to start with the node's files",
		Kinds:   Rehearsal.Kinds,
	})
	Connections = define(Check{
		Name:    "Connections",
		Summary: "the wait for a server at a new address or socket",
		Kinds:   ordinaryCommits,
	})
	Backends = define(Check{
		Name:    "Backends",
		Summary: "the wait after a rehearsal has found an admission backend or an authorizer down",
		Kinds:   Rehearsal.Kinds,
	})
	FinishedRehearsal = define(Check{
		Name:          "FinishedRehearsal",
		Summary:       "the wait after a rehearsal has lacked time, memory or room",
		Kinds:         Rehearsal.Kinds,
		IsWaivedAlone: true,
	})
)

// These checks are slow, or wait for the cluster, so they come before the rollout slot.
var (
	SecondEtcdCluster = define(Check{
		Name:    "SecondEtcdCluster",
		Summary: "the guard against a new etcd cluster beside the existing one",
		Kinds:   allButRestart,
	})
	Images = define(Check{
		Name:    "Images",
		Summary: "the pull of the images",
		Kinds:   allKinds,
	})
	// Any other change may be what frees the space, or the way back itself.
	RoomForPods = define(Check{
		Name:          "RoomForPods",
		Summary:       "the wait for the disk space that a new Pod, and thus a rollback, needs",
		Kinds:         plannedChanges,
		IsWaivedAlone: true,
	})
	FleetBlock = define(Check{
		Name:          "FleetBlock",
		Summary:       "the refusal of a fix that another node has blocked",
		Kinds:         replacements,
		IsWaivedAlone: true,
	})
	ClusterDowngrade = define(Check{
		Name:    "ClusterDowngrade",
		Summary: "the guard against a downgrade that another API server rules out",
		Kinds:   allButRestart,
	})
	// The two checks of keys also apply to a rollback from Git. `perch rollback` adds the newer keys to a stored revision,
	// but nothing adds them to a commit.
	KeyOrder = define(Check{
		Name:          "KeyOrder",
		Summary:       "the order in which encryption and signing keys reach the API servers",
		Kinds:         allButRestart,
		IsOnlyForGit:  true,
		IsWaivedAlone: true,
	})
	ClusterSkew = define(Check{
		Name:          "ClusterSkew",
		Summary:       "the version skew with other nodes, and the guards that need their token issuers and etcd members",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	Regression = define(Check{
		Name:          "Regression",
		Summary:       "the wait of an irreversible step while a commit is suspect",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	ReplacedKeys = define(Check{
		Name:    "ReplacedKeys",
		Summary: "the refusal to drop an encryption key with which an unfinished change has written",
		Kinds:   replacements,
	})
	// Unlike KeyOrder, this check is not waived, because a lost key is lost data, also on a node that is alone.
	KeySurvey = define(Check{
		Name:         "KeySurvey",
		Summary:      "the search of etcd for objects that need a dropped encryption key",
		Kinds:        otherRevisions,
		IsOnlyForGit: true,
	})
	Quorum = define(Check{
		Name:    "Quorum",
		Summary: "the wait until etcd can spare this node's member",
		Kinds:   allKinds,
	})
	Peers = define(Check{
		Name:          "Peers",
		Summary:       "the wait for the API servers of other nodes",
		Kinds:         allKinds,
		IsWaivedAlone: true,
	})
	GonePeers = define(Check{
		Name:          "GonePeers",
		Summary:       "the wait for an API server that has been down for long",
		Kinds:         kinds{restart},
		IsWaivedAlone: true,
	})
)

// These checks come with the slot, because the change of another node would outdate their results.
var (
	// A bootstrap takes no slot, because it may be starting the API server that grants them.
	Slot = define(Check{
		Name:          "Slot",
		Summary:       "the rollout slot, and for a commit the order of the groups, pauses, and blocks by other nodes",
		Kinds:         kinds{update, restart},
		IsWaivedAlone: true,
	})
	// A fix is not rehearsed, because its node is already unhealthy. A rehearsal needs no other node, so --alone keeps it.
	Rehearsal = define(Check{
		Name:    "Rehearsal",
		Summary: "the rehearsal of the new Pods",
		Kinds:   kinds{update},
	})
	// A restart has no commit that could carry an override, so --alone is the way past its rehearsal.
	RestartRehearsal = define(Check{
		Name:          "RestartRehearsal",
		Summary:       "the rehearsal of the Pods that a restart may end",
		Kinds:         kinds{restart},
		IsWaivedAlone: true,
	})
	Leaders = define(Check{
		Name:    "Leaders",
		Summary: "the check that a controller manager or scheduler can still lead after the change",
		Kinds:   kinds{update, fix, restart},
	})
	// Only an update has these checks, so that they never keep a remedy from a node. They work through the rollback, so
	// their function also exempts an irreversible step, which only the manifests show.
	WorkingCluster = define(Check{
		Name:          "WorkingCluster",
		Summary:       "the checks of the control-plane endpoint, of admission and of the agent's own access after the change",
		Kinds:         kinds{update},
		IsWaivedAlone: true,
	})
	ExternalEtcd = define(Check{
		Name:    "ExternalEtcd",
		Summary: "the probe of an external etcd, whose later outage then blames no commit",
		Kinds:   allButRestart,
	})
	TimeSlice = define(Check{
		Name:    "TimeSlice",
		Summary: "the wait of a change without a slot for the node's time slice",
		Kinds:   allKinds,
	})
	// Any other change may be a repair, so it needs only the space that the snapshot itself insists on.
	SnapshotSpace = define(Check{
		Name:          "SnapshotSpace",
		Summary:       "the wait for the disk space that keeps a snapshot from causing evictions",
		Kinds:         ordinaryCommits,
		IsWaivedAlone: true,
	})
	// A drift repair is urgent, and its edit has already happened. A restart changes neither etcd's data nor its version.
	Snapshot = define(Check{
		Name:    "Snapshot",
		Summary: "the snapshot of etcd, without which a fix or a revert still proceeds",
		Kinds:   kinds{update, bootstrap, rollback, fix, revert},
	})
	StopWarnings = define(Check{
		Name:    "StopWarnings",
		Summary: "the warnings about a missing image or host path of a Pod that is about to stop",
		Kinds:   plannedChanges,
	})
	// A rollback, a fix or a revert has a start test only if `perch rollback` holds the node at its target.
	StartTest = define(Check{
		Name:          "StartTest",
		Summary:       "the wait of an update, a restart or `perch rollback` until this node has started a container",
		Kinds:         kinds{update, rollback, fix, revert, restart},
		IsWaivedAlone: true,
	})
	Interruption = define(Check{
		Name:    "Interruption",
		Summary: "the rehearsal that lets a change of the only etcd interrupt the API server",
		Kinds:   plannedChanges,
	})
)

// These checks come last, because the others may have taken hours.
var (
	StillDesired = define(Check{
		Name:    "StillDesired",
		Summary: "the check that no newer commit has superseded the revision",
		Kinds:   allButRestart,
	})
	Directory = define(Check{
		Name:    "Directory",
		Summary: "the check that the manifest directory has not changed since the plan",
		Kinds:   allKinds,
	})
)
