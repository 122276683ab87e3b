package guard

import "github.com/perch-gitops/perch/nodeselect"

// This file is the table of all rules. It is also the source of docs/reference/rules.md.

// These rules concern versions.
var (
	EtcdVersion = define(Rule{
		Name:                 "EtcdVersion",
		Guard:                nodeselect.EtcdVersion,
		Subject:              "{old etcd} -> {new etcd}",
		Summary:              "etcd is downgraded to an earlier minor version, or skips one.",
		ProtectsStoredFormat: true,
		NeedsSteps:           true,
	})
	EtcdPatchVersion = define(Rule{
		Name:       "EtcdPatchVersion",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{old etcd} -> {new etcd}",
		Summary:    "etcd is upgraded from a patch release that is too old for the next minor version.",
		NeedsSteps: true,
	})
	EtcdMemberPatchVersion = define(Rule{
		Name:    "EtcdMemberPatchVersion",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "members older than {version}",
		Summary: "etcd is upgraded while another member runs a patch release that is too old.",
	})
	EtcdExperimentalFlags = define(Rule{
		Name:          "EtcdExperimentalFlags",
		Guard:         nodeselect.VersionSkew,
		Subject:       "{old etcd} -> {new etcd} with {flags}",
		Summary:       "etcd 3.7 would keep `--experimental-*` flags.",
		PreventsStart: true,
	})
	APIServerVersion = define(Rule{
		Name:       "APIServerVersion",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{old server} -> {new server}",
		Summary:    "The API server skips a minor version.",
		NeedsSteps: true,
	})
	VersionSkew = define(Rule{
		Name:       "VersionSkew",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{client} with {Pod} {version}",
		Summary:    "A controller manager or scheduler is newer than its API server, or too old for it.",
		NeedsSteps: true,
	})
	KubeletVersionSkew = define(Rule{
		Name:           "KubeletVersionSkew",
		Guard:          nodeselect.VersionSkew,
		Subject:        "kubelet {version} with {Pod} {version}",
		Summary:        "The node's kubelet is newer than its API server, or too old for it.",
		ClearsByItself: true,
		NeedsSteps:     true,
	})
	ClusterVersionSkew = define(Rule{
		Name:           "ClusterVersionSkew",
		Guard:          nodeselect.VersionSkew,
		Subject:        "{component} with {component} on another node",
		Summary:        "A version would be too far from that of a component on another node.",
		ClearsByItself: true,
	})
	FinalUpgrade = define(Rule{
		Name:       "FinalUpgrade",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{old server} -> {new server}",
		Summary:    "An upgrade is reverted after the API server has stopped emulating the older version.",
		NeedsSteps: true,
	})
	FinalUpgradeElsewhere = define(Rule{
		Name:    "FinalUpgradeElsewhere",
		Guard:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after the final upgrade to {version}",
		Summary: "An upgrade is reverted after another node has made it final.",
	})
	HighestVersion = define(Rule{
		Name:    "HighestVersion",
		Guard:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after {version}",
		Summary: "The API server falls two minor versions below the highest one that the cluster has run.",
	})
	MinCompatibilityDowngrade = define(Rule{
		Name:    "MinCompatibilityDowngrade",
		Guard:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after --min-compatibility-version={version}",
		Summary: "The API server falls below a minimum compatibility version that the cluster has had.",
	})
	MinCompatibilityUpgrade = define(Rule{
		Name:       "MinCompatibilityUpgrade",
		Guard:      nodeselect.VersionSkew,
		Subject:    "kube-apiserver {version} -> {version} --min-compatibility-version={version}",
		Summary:    "One commit upgrades the API server, and raises the minimum above the old version.",
		NeedsSteps: true,
	})
	MinCompatibilityRange = define(Rule{
		Name:          "MinCompatibilityRange",
		Guard:         nodeselect.VersionSkew,
		Subject:       "{component} --min-compatibility-version={version}",
		Summary:       "A component would exit with its minimum compatibility version.",
		PreventsStart: true,
	})
	EmulationOnlyFlag = define(Rule{
		Name:          "EmulationOnlyFlag",
		Guard:         nodeselect.VersionSkew,
		Subject:       "{server} --{flag}",
		Summary:       "The API server would exit with a flag that needs `--emulated-version`.",
		PreventsStart: true,
	})
)

// These rules concern tokens and stored data.
var (
	TokenIssuer = define(Rule{
		Name:       "TokenIssuer",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{server} without --service-account-issuer={issuer}",
		Summary:    "The API server would reject the tokens of an issuer.",
		NeedsSteps: true,
	})
	TokenAudience = define(Rule{
		Name:       "TokenAudience",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{server} without --api-audiences={audience}",
		Summary:    "The API server would reject the tokens for an audience.",
		NeedsSteps: true,
	})
	TokenKey = define(Rule{
		Name:       "TokenKey",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{server} without --service-account-key-file={file}",
		Summary:    "The API server would reject the tokens that a key has signed.",
		NeedsSteps: true,
	})
	EncryptionConfig = define(Rule{
		Name:       "EncryptionConfig",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{server} without --encryption-provider-config",
		Summary:    "The API server could no longer read encrypted objects.",
		NeedsSteps: true,
	})
	EncryptionKeyOfFix = define(Rule{
		Name:    "EncryptionKeyOfFix",
		Guard:   nodeselect.VersionSkew,
		Subject: "rehearsal check stored-objects",
		Scope:   ScopeCommit,
		Summary: "A fix or a revert lacks a key with which the failed change has written.",
	})
	EncryptionKeyOfRollback = define(Rule{
		Name:    "EncryptionKeyOfRollback",
		Guard:   nodeselect.VersionSkew,
		Subject: "encryption keys",
		Summary: "The target of `perch rollback` lacks a key that stored objects need.",
	})
	KMSPluginSettings = define(Rule{
		Name:       "KMSPluginSettings",
		Guard:      nodeselect.VersionSkew,
		Subject:    "other settings for the KMS plugin {Pod}",
		Scope:      ScopeCondition,
		Summary:    "A KMS plugin in use gets settings that may select another key.",
		NeedsSteps: true,
	})
	KMSSocket = define(Rule{
		Name:           "KMSSocket",
		Guard:          nodeselect.VersionSkew,
		Subject:        "{Pod} without the KMS socket {path}",
		Summary:        "Nothing listens at a new KMS socket.",
		ClearsByItself: true,
	})
	EtcdPrefix = define(Rule{
		Name:    "EtcdPrefix",
		Guard:   nodeselect.VersionSkew,
		Subject: "{server} without --etcd-prefix={prefix}",
		Summary: "The API server would look for its objects under another prefix.",
	})
	EtcdServersOverride = define(Rule{
		Name:       "EtcdServersOverride",
		Guard:      nodeselect.VersionSkew,
		Subject:    "{server} without the etcd servers of {resource}",
		Summary:    "`--etcd-servers-overrides` moves a resource away from its objects.",
		NeedsSteps: true,
	})
)

// These rules concern Pods that would not start, or not stay healthy.
var (
	KubeletNotReady = define(Rule{
		Name:           "KubeletNotReady",
		Guard:          nodeselect.KubeletNotReady,
		Subject:        "kubelet",
		Scope:          ScopeCondition,
		Summary:        "The kubelet would start the new Pod, but not terminate the old one.",
		ClearsByItself: true,
	})
	// The override of KubeletNotReady covers this rule too.
	KubeletUnreachable = define(Rule{
		Name:           "KubeletUnreachable",
		Guard:          nodeselect.KubeletNotReady,
		Subject:        "kubelet",
		Scope:          ScopeNone,
		Summary:        "The kubelet does not respond.",
		ClearsByItself: true,
	})
	KubeletPodField = define(Rule{
		Name:           "KubeletPodField",
		Guard:          nodeselect.VersionSkew,
		Subject:        "kubelet {version} with {Pod} {field}",
		Summary:        "The node's kubelet rejects or ignores a field of the Pod.",
		ClearsByItself: true,
	})
	NodeAffinity = define(Rule{
		Name:    "NodeAffinity",
		Guard:   nodeselect.KubeletNotReady,
		Subject: "{Pod} {field}",
		Summary: "A `nodeSelector` or an affinity would fail at a boot without the API server.",
	})
	StandInWithStaticPodURL = define(Rule{
		Name:    "StandInWithStaticPodURL",
		Guard:   nodeselect.KubeletNotReady,
		Subject: "{Pod} beside a staticPodURL",
		Summary: "A stand-in might never be terminated, because the kubelet has a `staticPodURL`.",
	})
	CommandWithoutProgram = define(Rule{
		Name:    "CommandWithoutProgram",
		Guard:   nodeselect.KubeletNotReady,
		Subject: "{Pod} without a program in container {name}",
		Summary: "A `command` starts with a flag.",
	})
	HostPathType = define(Rule{
		Name:           "HostPathType",
		Guard:          nodeselect.KubeletNotReady,
		Subject:        "{Pod} with hostPath {path} of type {type}",
		Summary:        "A new `hostPath` is missing, or has another type.",
		ClearsByItself: true,
	})
	ListenAddress = define(Rule{
		Name:           "ListenAddress",
		Guard:          nodeselect.VersionSkew,
		Subject:        "listen address of {component}",
		Scope:          ScopeCondition,
		Summary:        "A component would listen on an address that the node lacks.",
		ClearsByItself: true,
	})
	ProbeTarget = define(Rule{
		Name:    "ProbeTarget",
		Guard:   nodeselect.VersionSkew,
		Subject: "{component} with an unserved {probe}",
		Summary: "A probe would connect to a port on which its component does not listen.",
	})
	ProbeListener = define(Rule{
		Name:           "ProbeListener",
		Guard:          nodeselect.VersionSkew,
		Subject:        "{component} with an unserved {probe}",
		Summary:        "Nothing listens at the new address of a probe.",
		ClearsByItself: true,
	})
	ReadOnlyAuditLog = define(Rule{
		Name:    "ReadOnlyAuditLog",
		Guard:   nodeselect.VersionSkew,
		Subject: "{Pod} with --audit-log-path={path}",
		Summary: "The audit log would be on a read-only mount.",
	})
	MissingMountedFile = define(Rule{
		Name:    "MissingMountedFile",
		Guard:   nodeselect.VersionSkew,
		Subject: "{Pod} with --{flag}={path}",
		Summary: "A flag names a file that the mounted ConfigMap or Secret lacks.",
	})
	DuplicatePod = define(Rule{
		Name:           "DuplicatePod",
		Guard:          nodeselect.ForeignFile,
		Subject:        "{file}",
		Summary:        "An unmanaged manifest defines the same Pod.",
		ClearsByItself: true,
	})
	HostPortConflict = define(Rule{
		Name:           "HostPortConflict",
		Guard:          nodeselect.ForeignFile,
		Subject:        "{file}",
		Summary:        "An unmanaged manifest uses the same host port.",
		ClearsByItself: true,
	})
	StaticPodURLConflict = define(Rule{
		Name:           "StaticPodURLConflict",
		Guard:          nodeselect.ForeignFile,
		Subject:        "staticPodURL: {Pod}",
		Summary:        "The kubelet's `staticPodURL` defines the same Pod.",
		ClearsByItself: true,
	})
	Rehearsal = define(Rule{
		Name:    "Rehearsal",
		Guard:   nodeselect.VersionSkew,
		Subject: "rehearsal",
		Scope:   ScopeCommit,
		Summary: "A Pod fails its rehearsal, or cannot be rehearsed.",
	})
	RehearsalCheck = define(Rule{
		Name:    "RehearsalCheck",
		Guard:   nodeselect.VersionSkew,
		Subject: "rehearsal check {check}",
		Scope:   ScopeCommit,
		Summary: "The control plane fails one check of its rehearsal.",
	})
)

// These rules concern the removal of something that the cluster needs.
var (
	LastControlPlanePod = define(Rule{
		Name:             "LastControlPlanePod",
		Guard:            nodeselect.LastControlPlanePod,
		Subject:          "{Pods}",
		Summary:          "The node loses its API server, or its last control-plane Pod.",
		ProtectsPod:      true,
		ProtectsEndpoint: true,
	})
	LastControlPlaneClient = define(Rule{
		Name:        "LastControlPlaneClient",
		Guard:       nodeselect.LastControlPlanePod,
		Subject:     "{Pods} beside {servers}",
		Summary:     "A node with an API server loses its controller manager or its scheduler.",
		ProtectsPod: true,
	})
	EtcdInUse = define(Rule{
		Name:             "EtcdInUse",
		Guard:            nodeselect.LastControlPlanePod,
		Subject:          "{etcd} used by {Pod}",
		Summary:          "The node loses the etcd member that its API server uses.",
		ProtectsPod:      true,
		ProtectsEndpoint: true,
	})
	ControlPlaneEndpoint = define(Rule{
		Name:             "ControlPlaneEndpoint",
		Guard:            nodeselect.LastControlPlanePod,
		Subject:          "control-plane endpoint",
		Scope:            ScopeCondition,
		Summary:          "The cluster's address would be lost, or was lost with the change.",
		ProtectsEndpoint: true,
	})
	AgentAccess = define(Rule{
		Name:    "AgentAccess",
		Guard:   nodeselect.LastControlPlanePod,
		Subject: "agent access",
		Scope:   ScopeCommit,
		Summary: "The change has locked the agent out of its API server.",
	})
)

// These rules concern etcd's members and data.
var (
	EtcdHealth = define(Rule{
		Name:           "EtcdHealth",
		Guard:          nodeselect.EtcdQuorum,
		Scope:          ScopeNone,
		Summary:        "etcd cannot spare the node's member now.",
		ClearsByItself: true,
	})
	TwoEtcdMembers = define(Rule{
		Name:           "TwoEtcdMembers",
		Guard:          nodeselect.EtcdQuorum,
		Subject:        "2 members",
		Scope:          ScopeCondition,
		Summary:        "etcd has two members, so it is down while either restarts.",
		ClearsByItself: true,
	})
	EtcdNoSpace = define(Rule{
		Name:           "EtcdNoSpace",
		Guard:          nodeselect.EtcdQuorum,
		Subject:        "alarm NOSPACE",
		Scope:          ScopeCondition,
		Summary:        "etcd's database has reached its quota.",
		ClearsByItself: true,
	})
	NewEtcdCluster = define(Rule{
		Name:    "NewEtcdCluster",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "a new cluster of {Pod}",
		Scope:   ScopeCondition,
		Summary: "A member without data would start a second cluster.",
	})
	ForceNewCluster = define(Rule{
		Name:    "ForceNewCluster",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "{etcd} with --force-new-cluster",
		Summary: "A member would remove all others from its cluster.",
	})
	EtcdDataLocation = define(Rule{
		Name:    "EtcdDataLocation",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "{etcd} with its data in {path}",
		Summary: "A member would look for its data in another place.",
	})
	ReadOnlyEtcdData = define(Rule{
		Name:    "ReadOnlyEtcdData",
		Guard:   nodeselect.VersionSkew,
		Subject: "{Pod} with a read-only {path}",
		Summary: "A member could not write to its data.",
	})
	EtcdClientPort = define(Rule{
		Name:    "EtcdClientPort",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "{Pod} client port {port} -> {ports}",
		Summary: "A host without an API server drops a client port that it advertises.",
	})
	EtcdClientAddress = define(Rule{
		Name:    "EtcdClientAddress",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "client address of etcd",
		Scope:   ScopeCondition,
		Summary: "A host without an API server drops a client address that it advertises.",
	})
	EtcdPeerPort = define(Rule{
		Name:    "EtcdPeerPort",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "{Pod} peer port {port} -> {ports}",
		Summary: "A member drops the port that the other members use.",
	})
	EtcdPeerAddress = define(Rule{
		Name:    "EtcdPeerAddress",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "peer address of etcd",
		Scope:   ScopeCondition,
		Summary: "A member drops the address that the other members use.",
	})
	LocalEtcdServers = define(Rule{
		Name:    "LocalEtcdServers",
		Guard:   nodeselect.EtcdQuorum,
		Subject: "--etcd-servers={URLs} without a local member",
		Summary: "The API server would have only loopback URLs on which etcd does not listen.",
	})
	EtcdServersConnection = define(Rule{
		Name:           "EtcdServersConnection",
		Guard:          nodeselect.EtcdQuorum,
		Subject:        "connection to --etcd-servers",
		Scope:          ScopeCondition,
		Summary:        "None of the new `--etcd-servers` accepts a connection.",
		ClearsByItself: true,
	})
)
