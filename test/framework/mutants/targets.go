package main

// target is a package with safeguards. Its checks, guards, policies and inherited facts need no entry.
type target struct {
	dir string
	// testedBy lists the packages whose tests must notice its mutants. The default is the package itself.
	testedBy []string
	// conditions lists the functions and methods that exempt a change or a node from a slot, a vote or a blame, and those
	// that refuse a restore.
	conditions []string
}

func (t *target) listTestedDirs() []string {
	if t.testedBy == nil {
		return []string{t.dir}
	}
	return t.testedBy
}

// earlyChecks lists the rows of package safeguard that apply before a change has a kind, so that only their waivers are read.
var earlyChecks = []string{"Barrier", "WaitingCommit"}

// dividedTests lists slow tests whose subtests run one by one, so that a mutant needs only one of them.
var dividedTests = []string{"TestPreflight_AppliesEachCheckToItsChanges"}

var targets = []target{
	{dir: "sync/rollout", conditions: []string{
		// Slots
		"classifyChange", "needsSlot", "isHeldAtTarget", "checkPause", "checkNotBlockedByFleet", "skipIfApproved", "wasWaitingBefore",
		"restartSlotChecks", "omitExpiredRestarts", "checkNoPeerIsGone", "awaitTimeSlice", "isAwaitingCluster",
		// Votes
		"waitToWrite", "waitToStopMember", "awaitsThirdVoter", "checkPostponedHolds",
		// Blame
		"assignBlame", "isToBlame", "replaceChange", "markDegraded", "findExemptFiles", "recordUpdate", "checkInstalledPods",
		"excuse", "lacksQuorum", "mayCauseOutage", "probeExternalEtcd", "pinServingPlugin", "unpinPlugins", "staysUnready",
		// Pods that could not start again
		"rehearseRestart", "rehearseInstalled", "listProtectedPods", "omitFromRestart", "omitUnhealthyPods", "listRecentFailures", "checkHostFiles", "checkCurrentPodsStart",
		"saveStartFailures", "endsIndirectly", "isBystander",
		"endangers", "isAPIDown", "findDownServers", "noteRepairs",
		// Kubelets that are starting
		"canAwaitKubelet", "canAwaitRuntime",
		// Start tests
		"checkNodeStartsPods", "retryStartTest", "findStartTestFailure", "needsStartTest", "canRunStartTest",
		"listReplacedPods", "listBrokenPods",
		"runStartTest", "judgeUnstarted", "noteStarts", "rehearseAgain", "checkRestartedPodsStart", "omitFromAutomaticRestart",
		"checkRollbackStartsPods", "needsRollbackStartTest", "hasRestoredPodStarted", "hasBrokenPod", "runRollbackStartTest",
		"skipsRollbackStartTest", "isRequestedAfter", "restoreBrokenPods", "restoreBrokenPod", "hasJustSeenUnhealthy",
		// The start of the only API server
		"newStartBudget", "writesOnlyWithOnePlugin", "isSpentBy", "selectPrerequisites", "beginCheck", "sampleStart", "spend",
		"arePrerequisitesHealthy",
		// Encryption keys
		"recordEncryptionChange", "pinEncryption", "pinNeededKey", "loadInquiry", "listDroppedServers", "checkDroppedKeys", "finishInquiry",
		"recoverNeededKey", "findKeyToKeep", "checkCanKeep", "isCleared", "reportInquiry", "checkKeysOfReplacedChange", "mayDropKeys",
		"dropsServedKey",
		// Rollbacks after the confirmation
		"planLateRollback", "checkWayBack", "newWayBack", "checkUndoIsSafe", "listChangedHelpers", "describeHelpers", "mayUseEtcdProxy",
		"selectPossiblePlugins", "checkNoOperator",
		// Full disks
		"checkSpaceToStart", "mayStopWorkingPod", "checkRoomForPods", "explainFailedWrites",
		// Checks that ask the node
		"checkConnections", "awaitKMSSockets", "checkEtcdDowngrade",
		// The last API server
		"keepsLastServer", "wouldRollbackStopAPIServer",
		// Members without data
		"FindBootstrappingMember",
		// Harm that depends on other nodes
		"checkOtherNodes", "mayHaveEtcdPeers",
		// Backends that are down
		"checkBackends", "findDelay", "renewDelay", "findAuthorizerFailure",
		// Rehearsals that did not finish
		"planAttempt", "recordAttempt", "selectUnfinished", "checkFinished", "predictWait", "findUnfinished", "mustFinish",
		"mayBeUrgent", "changesProgram", "listUntested",
		// Early rehearsals
		"isNextInQueue", "canRehearseEarly", "takeEarlyAttempt",
		// The endpoint and lockouts
		"checkAccessIsBack", "allowsEndpointLoss", "omitClientsOfMovedServer",
		// Soaks after a maintenance
		"soakAfterMaintenance", "findNewKubelet", "findProgramsBefore",
		// Kills and soaks
		"rehearseInterruption", "replacesOnlyEtcd", "stopsOnlyEtcd", "canRestartAtOnce", "mayInterrupt", "isRepairPending",
		"isOnlyEtcd", "isRestartable", "canReplaceServer", "findNewOnlyEtcd", "canBatchWithNext",
		"needsItsPod", "canKubeletReplacePods", "wouldReturnAtOnce", "drainServers", "continueDrain",
	}},
	{dir: "sync/rollout/safeguard", testedBy: []string{"sync/rollout", "sync/agent"}, conditions: []string{"AppliesTo", "IsWaived"}},
	{dir: "sync/rollout/ledger", testedBy: []string{"sync/rollout"}},
	{dir: "sync/rollout/clusterchecks", testedBy: []string{"sync/rollout/clusterchecks", "sync/rollout"}, conditions: []string{
		"BlameIfEndpointReturns", "mayProvideEndpoint", "mayListenOn", "FindPeerCutoffs", "isUsedByPeers", "MovesAPIServer",
		"FindRequiredAccess", "findAccessLoss", "canAffectAccess", "awaitAccess", "checkAccess", "BlameIfAccessReturns",
		"surveyAccess", "tryAccess", "isFailureShared",
		"resolveAfterFailure",
	}},
	{dir: "sync/rollout/upgraderepair", testedBy: []string{"sync/rollout"}},
	{dir: "sync/state", testedBy: []string{"sync/state", "sync/rollout"}, conditions: []string{
		"SaveNewChange", "HasStarted", "CancelRestart", "saveRestartRequest", "expirePendingRestart", "addExpiredRestart", "Retried", "IsRepaired",
		"IsPending", "ClearDelays", "saveDelays", "deriveDelays", "copyDelays",
		"ListFollowedPlainHTTP", "isReturn", "isAbandonedBy", "RecordSuspects",
	}},
	{dir: "sync/certificates", conditions: []string{
		"hasChangedCA", "isOutsideTrust", "isReloaded", "listServerNames", "hasOtherUse", "isMountedElsewhere", "mayBeNamedIn",
	}},
	{dir: "sync/guard", testedBy: []string{"sync/guard", "sync/rollout"}, conditions: []string{
		"CheckCluster", "isOverriddenBy", "checkUnrehearsedFlags", "checkLoopbackEtcd", "FindPeerCutoffs", "Drops",
		// Checks that ask the node
		"checkHostPaths", "hadVolume", "explainUnusablePath", "explainMissingPath", "mayCreatePath", "checkListenAddresses", "mayProvideAddress",
		"checkProbeListeners", "checkEtcdServers", "mayReachEtcd", "connectsLikeAgent", "CheckKMSSockets", "sharesNetwork",
		"findReadOnlyEtcdData", "mayOtherPodWrite",
		// Overrides
		"acceptsName", "hasEffectOf", "IsRevived", "allowsTokenLoss",
		// Rollbacks after the confirmation
		"ExplainUnsafeUndo", "mayUpgradeAPIServer", "listLastingSettings", "holdsCredential",
		// Commands
		"checkContainerCommands",
		// Removals
		"checkClientRemoval",
		// Harmful settings
		"selectIntroduced", "findNewSettings", "hasKnownFlags", "hasSameCause", "checkSharedMember", "CheckEtcdHost", "CheckOtherMembers",
		"checkDroppedFlags", "checkDroppedMounts", "findPredecessor", "readsFile",
		"CheckFirstIssuer", "rejectsNewTokens", "isDependable",
	}},
	{dir: "sync/stopgate", testedBy: []string{"sync/stopgate", "sync/rollout"}, conditions: []string{
		"checkVerdict", "WaitForRemedy", "checkVotes", "QueryQuorum", "checksEtcd", "checksPeers", "isAlone", "canSkipTimeSlice", "recheck",
	}},
	{dir: "sync/peers", conditions: []string{"listLostPeers"}},
	{dir: "gitsrc", conditions: []string{"ListUnauthenticatedURLs", "findForbiddenURL", "checkPrimaryAllowed"}},
	{dir: "sync/etcd", conditions: []string{
		"CheckRestart", "checkRestart", "checkQuorum", "CountVotes", "countVotesLocally", "describeVotes", "NeedsMember",
		"LacksQuorum", "LacksExternalQuorum", "probeEndpoints", "isLocalMemberCutOff", "inspectWithoutMember",
	}},
	{dir: "sync/fleet/rule", conditions: []string{
		"needsPart", "findUnavailable", "isPastWorkerFailure", "IsWorker", "CountsAtBarriers", "checkNodeUpdated", "checkBlocked", "checkExclusiveChanges", "isHeldBackBy",
		"holdsBack", "isBlockLifted", "hasSucceededSince", "DecideRestart", "checkSoakTime", "describeTrouble",
	}},
	{dir: "sync/route", conditions: []string{"selectVoters", "isFinished", "countVotes", "mayBeNewWorker", "hasPeerPassed"}},
	{dir: "sync/fleet", conditions: []string{"revertsLostMember", "listUnusedLeases", "mayRun", "HasConfirmingPeer", "listWrites", "selectSlot", "hasProvenKubelet"}},
	{dir: "sync/rehearsal", testedBy: []string{"sync/rehearsal", "sync/rollout"}, conditions: []string{
		"judgeTimeouts", "listSlow", "haveFinishedWithin", "excuseFailure", "isTimeout", "findBaselineShortage", "testArguments",
		"judgeAdmission", "isBackendRefusal", "judgeStartTest", "listWorkingClients",
		"judgeAuthorizers", "probeAuthorizers", "readAsOrdinaryUser",
		"judgeDefects", "listMissingDefaults", "planPlacement", "awaitPlacement", "judgePlacement",
		"checkSigners", "compareSigners", "hasSigner",
		"checkExtenders", "isRequired", "probeExtenders", "probeExtender", "isAbsentServer", "connectsLikeAgent", "mayProvideExtender",
	}},
	{dir: "sync/temppod", testedBy: []string{"sync/rehearsal", "sync/rollout"}, conditions: []string{
		"findClientPanic", "ImplicatesManifest", "classifyError", "needsMoreTime", "leavesHostNetwork", "mayDifferInStart", "needsMountPoint",
		"HasStartTest", "placeOnLoopback", "needSameSocket", "isRejectedName", "findCollision", "replaceSigningFlags",
	}},
	{dir: "sync/health", conditions: []string{"HasJoined", "ProbeAPIServer", "IsContainerDown", "markStarting", "findEtcdCrash", "isCrash"}},
	{dir: "cmd/perch/internal/node/maintenance", conditions: []string{"selectRemoval", "disarmResolvedAlarms"}},
	{dir: "cmd/perch/internal/node/restore", conditions: []string{"locateData", "buildData", "runDrill", "installFiles", "newUndoJournal"}},
	{dir: "sync/agent", testedBy: []string{"sync/agent", "cmd/perch/internal/daemon/assembly"}, conditions: []string{
		// Slots
		"exemptFromSlot", "canSkipSlot", "hasContact", "canFix", "noteFix", "rolloutOptions", "restartOptions",
		// Blame
		"findUpdate", "canAffect", "mayUseLoadBalancer", "isUnreadinessExplained", "isLocalServerDisturbed", "isInSoak",
		// Rollbacks after the confirmation
		"checkConditions", "isWorking", "readPause", "countExits", "collectEvidence", "containsBarrier",
		// outageWatch, podTracker and settingsKeeper have this method.
		"observe",
	}},
}
