package guard

import "github.com/perch-gitops/perch/nodeselect"

// This file is the table of all rules. It is also the source of docs/reference/rules.md.

// These rules concern versions.
var (
	EtcdVersion = define(Rule{
		Name:                 "EtcdVersion",
		Alias:                nodeselect.EtcdVersion,
		Subject:              "{old etcd} -> {new etcd}",
		Summary:              "etcd is downgraded to an earlier minor version, or skips one.",
		ProtectsStoredFormat: true,
		NeedsSteps:           true,
	})
	EtcdPatchVersion = define(Rule{
		Name:       "EtcdPatchVersion",
		Alias:      nodeselect.VersionSkew,
		Subject:    "{old etcd} -> {new etcd}",
		Summary:    "etcd is upgraded from a patch release that is too old for the next minor version.",
		NeedsSteps: true,
	})
	EtcdMemberPatchVersion = define(Rule{
		Name:    "EtcdMemberPatchVersion",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "members older than {version}",
		Summary: "etcd is upgraded while another member runs a patch release that is too old.",
	})
	EtcdExperimentalFlags = define(Rule{
		Name:          "EtcdExperimentalFlags",
		Alias:         nodeselect.VersionSkew,
		Subject:       "{old etcd} -> {new etcd} with {flags}",
		Summary:       "etcd 3.7 would keep `--experimental-*` flags.",
		PreventsStart: true,
	})
	APIServerVersion = define(Rule{
		Name:       "APIServerVersion",
		Alias:      nodeselect.VersionSkew,
		Twin:       "FinalUpgrade",
		Subject:    "{old server} -> {new server}",
		Summary:    "The API server skips a minor version.",
		NeedsSteps: true,
	})
	VersionSkew = define(Rule{
		Name:       "VersionSkew",
		Alias:      nodeselect.VersionSkew,
		Subject:    "{client} with {Pod} {version}",
		Summary:    "A controller manager or scheduler is newer than its API server, or too old for it.",
		NeedsSteps: true,
	})
	KubeletVersionSkew = define(Rule{
		Name:           "KubeletVersionSkew",
		Alias:          nodeselect.VersionSkew,
		Subject:        "kubelet {version} with {Pod} {version}",
		Summary:        "The node's kubelet is newer than its API server, or too old for it.",
		ClearsByItself: true,
		NeedsSteps:     true,
	})
	ClusterVersionSkew = define(Rule{
		Name:           "ClusterVersionSkew",
		Alias:          nodeselect.VersionSkew,
		Subject:        "{component} with {component} on another node",
		Summary:        "A version would be too far from that of a component on another node.",
		ClearsByItself: true,
	})
	FinalUpgrade = define(Rule{
		Name:       "FinalUpgrade",
		Alias:      nodeselect.VersionSkew,
		Twin:       "APIServerVersion",
		Subject:    "{old server} -> {new server}",
		Summary:    "An upgrade is reverted after the API server has stopped emulating the older version.",
		NeedsSteps: true,
	})
	FinalUpgradeElsewhere = define(Rule{
		Name:    "FinalUpgradeElsewhere",
		Alias:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after the final upgrade to {version}",
		Summary: "An upgrade is reverted after another node has made it final.",
	})
	HighestVersion = define(Rule{
		Name:    "HighestVersion",
		Alias:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after {version}",
		Summary: "The API server falls two minor versions below the highest one that the cluster has run.",
	})
	MinCompatibilityDowngrade = define(Rule{
		Name:    "MinCompatibilityDowngrade",
		Alias:   nodeselect.VersionSkew,
		Subject: "kube-apiserver {version} after --min-compatibility-version={version}",
		Summary: "The API server falls below a minimum compatibility version that the cluster has had.",
	})
	MinCompatibilityUpgrade = define(Rule{
		Name:       "MinCompatibilityUpgrade",
		Alias:      nodeselect.VersionSkew,
		Subject:    "kube-apiserver {version} -> {version} --min-compatibility-version={version}",
		Summary:    "One commit upgrades the API server, and raises the minimum above the old version.",
		NeedsSteps: true,
	})
	MinCompatibilityRange = define(Rule{
		Name:          "MinCompatibilityRange",
		Alias:         nodeselect.VersionSkew,
		Subject:       "{component} --min-compatibility-version={version}",
		Summary:       "A component would exit with its minimum compatibility version.",
		PreventsStart: true,
	})
	EmulationOnlyFlag = define(Rule{
		Name:          "EmulationOnlyFlag",
		Alias:         nodeselect.VersionSkew,
		Subject:       "{server} --{flag}",
		Summary:       "The API server would exit with a flag that needs `--emulated-version`.",
		PreventsStart: true,
	})
)

// These rules concern tokens and stored data.
var (
	TokenIssuer = define(Rule{
		Name:             "TokenIssuer",
		Alias:            nodeselect.VersionSkew,
		Subject:          "{Pod} without --service-account-issuer={issuer}",
		Summary:          "The API server would reject the tokens of an issuer.",
		NeedsSteps:       true,
		OutlastsUpgrades: true,
	})
	TokenAudience = define(Rule{
		Name:             "TokenAudience",
		Alias:            nodeselect.VersionSkew,
		Subject:          "{Pod} without --api-audiences={audience}",
		Summary:          "The API server would reject the tokens for an audience.",
		NeedsSteps:       true,
		OutlastsUpgrades: true,
	})
	TokenKey = define(Rule{
		Name:             "TokenKey",
		Alias:            nodeselect.VersionSkew,
		Subject:          "{Pod} without --service-account-key-file={file}",
		Summary:          "The API server would reject the tokens that a key has signed.",
		NeedsSteps:       true,
		OutlastsUpgrades: true,
	})
	EncryptionConfig = define(Rule{
		Name:       "EncryptionConfig",
		Alias:      nodeselect.VersionSkew,
		Subject:    "{server} without --encryption-provider-config",
		Summary:    "The API server could no longer read encrypted objects.",
		NeedsSteps: true,
	})
	EncryptionKeyOfFix = define(Rule{
		Name:    "EncryptionKeyOfFix",
		Alias:   nodeselect.VersionSkew,
		Twin:    "RehearsalCheck",
		Subject: "rehearsal check stored-objects",
		Scope:   ScopeCommit,
		Summary: "A fix or a revert lacks a key with which the failed change has written.",
	})
	EncryptionKeyOfRollback = define(Rule{
		Name:    "EncryptionKeyOfRollback",
		Alias:   nodeselect.VersionSkew,
		Subject: "encryption keys",
		Summary: "The target of `perch rollback` lacks a key that stored objects need.",
	})
	KMSPluginSettings = define(Rule{
		Name:       "KMSPluginSettings",
		Alias:      nodeselect.VersionSkew,
		Subject:    "other settings for the KMS plugin {Pod}",
		Scope:      ScopeCondition,
		Summary:    "A KMS plugin in use gets settings that may select another key.",
		NeedsSteps: true,
	})
	KMSSocket = define(Rule{
		Name:           "KMSSocket",
		Alias:          nodeselect.VersionSkew,
		Subject:        "{Pod} without the KMS socket {path}",
		Summary:        "Nothing listens at a new KMS socket.",
		ClearsByItself: true,
	})
	EtcdPrefix = define(Rule{
		Name:    "EtcdPrefix",
		Alias:   nodeselect.VersionSkew,
		Subject: "{server} without --etcd-prefix={prefix}",
		Summary: "The API server would look for its objects under another prefix.",
	})
	EtcdServersOverride = define(Rule{
		Name:       "EtcdServersOverride",
		Alias:      nodeselect.VersionSkew,
		Subject:    "{server} without the etcd servers of {resource}",
		Summary:    "`--etcd-servers-overrides` moves a resource away from its objects.",
		NeedsSteps: true,
	})
)

// These rules concern Pods that would not start, or not stay healthy.
var (
	KubeletNotReady = define(Rule{
		Name:           "KubeletNotReady",
		Alias:          nodeselect.KubeletNotReady,
		Subject:        "kubelet",
		Scope:          ScopeCondition,
		Summary:        "The kubelet would start the new Pod, but not terminate the old one.",
		ClearsByItself: true,
	})
	KubeletUnreachable = define(Rule{
		Name:           "KubeletUnreachable",
		Alias:          nodeselect.KubeletNotReady,
		Twin:           "KubeletNotReady",
		Subject:        "kubelet",
		Scope:          ScopeNone,
		Summary:        "The kubelet does not respond.",
		ClearsByItself: true,
	})
	KubeletPodField = define(Rule{
		Name:           "KubeletPodField",
		Alias:          nodeselect.VersionSkew,
		Subject:        "kubelet {version} with {Pod} {field}",
		Summary:        "The node's kubelet rejects or ignores a field of the Pod.",
		ClearsByItself: true,
	})
	NodeAffinity = define(Rule{
		Name:    "NodeAffinity",
		Alias:   nodeselect.KubeletNotReady,
		Subject: "{Pod} {field}",
		Summary: "A `nodeSelector` or an affinity would fail at a boot without the API server.",
	})
	StandInWithStaticPodURL = define(Rule{
		Name:    "StandInWithStaticPodURL",
		Alias:   nodeselect.KubeletNotReady,
		Subject: "{Pod} beside a staticPodURL",
		Summary: "A stand-in might never be terminated, because the kubelet has a `staticPodURL`.",
	})
	CommandWithoutProgram = define(Rule{
		Name:    "CommandWithoutProgram",
		Alias:   nodeselect.KubeletNotReady,
		Subject: "{Pod} without a program in container {name}",
		Summary: "A `command` starts with a flag.",
	})
	HostPathType = define(Rule{
		Name:           "HostPathType",
		Alias:          nodeselect.KubeletNotReady,
		Subject:        "{Pod} with hostPath {path} of type {type}",
		Summary:        "A new `hostPath` is missing, or has another type.",
		ClearsByItself: true,
	})
	ListenAddress = define(Rule{
		Name:           "ListenAddress",
		Alias:          nodeselect.VersionSkew,
		Subject:        "listen address of {component}",
		Scope:          ScopeCondition,
		Summary:        "A component would listen on an address that the node lacks.",
		ClearsByItself: true,
	})
	ProbeTarget = define(Rule{
		Name:    "ProbeTarget",
		Alias:   nodeselect.VersionSkew,
		Twin:    "ProbeListener",
		Subject: "{component} with an unserved {probe}",
		Summary: "A probe would connect to a port on which its component does not listen.",
	})
	ProbeListener = define(Rule{
		Name:           "ProbeListener",
		Alias:          nodeselect.VersionSkew,
		Twin:           "ProbeTarget",
		Subject:        "{component} with an unserved {probe}",
		Summary:        "Nothing listens at the new address of a probe.",
		ClearsByItself: true,
	})
	ReadOnlyAuditLog = define(Rule{
		Name:    "ReadOnlyAuditLog",
		Alias:   nodeselect.VersionSkew,
		Subject: "{Pod} with --audit-log-path={path}",
		Summary: "The audit log would be on a read-only mount.",
	})
	MissingMountedFile = define(Rule{
		Name:    "MissingMountedFile",
		Alias:   nodeselect.VersionSkew,
		Subject: "{Pod} with --{flag}={path}",
		Summary: "A flag names a file that the mounted ConfigMap or Secret lacks.",
	})
	DuplicatePod = define(Rule{
		Name:           "DuplicatePod",
		Alias:          nodeselect.ForeignFile,
		Twin:           "HostPortConflict",
		Subject:        "{file}",
		Summary:        "An unmanaged manifest defines the same Pod.",
		ClearsByItself: true,
	})
	HostPortConflict = define(Rule{
		Name:           "HostPortConflict",
		Alias:          nodeselect.ForeignFile,
		Twin:           "DuplicatePod",
		Subject:        "{file}",
		Summary:        "An unmanaged manifest uses the same host port.",
		ClearsByItself: true,
	})
	StaticPodURLConflict = define(Rule{
		Name:           "StaticPodURLConflict",
		Alias:          nodeselect.ForeignFile,
		Subject:        "staticPodURL: {Pod}",
		Summary:        "The kubelet's `staticPodURL` defines the same Pod.",
		ClearsByItself: true,
	})
	Rehearsal = define(Rule{
		Name:    "Rehearsal",
		Alias:   nodeselect.VersionSkew,
		Subject: "rehearsal",
		Scope:   ScopeCommit,
		Summary: "A Pod fails its rehearsal, or cannot be rehearsed.",
	})
	RehearsalCheck = define(Rule{
		Name:    "RehearsalCheck",
		Alias:   nodeselect.VersionSkew,
		Twin:    "EncryptionKeyOfFix",
		Subject: "rehearsal check {check}",
		Scope:   ScopeCommit,
		Summary: "The control plane fails one check of its rehearsal.",
	})
)

// These rules concern settings with which the control plane stays healthy, but harms the cluster.
var (
	EmptyEtcdMember = define(Rule{
		Name:    "EmptyEtcdMember",
		Subject: "--etcd-servers with a member that can start empty",
		Summary: "API servers would list several etcd members, of which one starts an empty cluster if it loses its data.",
	})
	PrivilegedPods = define(Rule{
		Name:    "PrivilegedPods",
		Subject: "{Pod} without --allow-privileged",
		Summary: "The API server would no longer allow privileged Pods, such as those of kube-proxy.",
	})
	DroppedFlag = define(Rule{
		Name:    "DroppedFlag",
		Subject: "{Pod} without a function of --{flag}",
		Summary: "A flag is left out, so that a component loses its server, or a function such as joins with a token.",
	})
	DroppedMount = define(Rule{
		Name:    "DroppedMount",
		Subject: "{Pod} without the mount {path}",
		Summary: "A component loses the mount of a file that one of its flags still names.",
	})
	PodSecurityDefault = define(Rule{
		Name:    "PodSecurityDefault",
		Subject: "{Pod} with a Pod Security default for kube-system",
		Summary: "A default level of Pod Security would reject the Pods of kube-proxy.",
	})
	NodeGracePeriod = define(Rule{
		Name:    "NodeGracePeriod",
		Subject: "{Pod} with --node-monitor-grace-period={duration}",
		Summary: "Healthy Nodes would become `NotReady` between two heartbeats.",
	})
	FoldedFlag = define(Rule{
		Name:    "FoldedFlag",
		Subject: "{Pod} with another flag inside {flag}",
		Summary: "An argument of a component contains another flag, as after a line that is indented too far.",
	})
	StaleDigest = define(Rule{
		Name:    "StaleDigest",
		Subject: "{Pod} {old tag} -> {new tag} with the same digest",
		Summary: "The image of a component gets another version in its tag, but keeps its digest.",
	})
	FirstTokenIssuer = define(Rule{
		Name:    "FirstTokenIssuer",
		Subject: "{Pod} with --service-account-issuer={issuer} first",
		Summary: "The API server would issue tokens that another API server rejects.",
	})
	SchedulerLease = define(Rule{
		Name:    "SchedulerLease",
		Subject: "{Pod} with the Lease of {Pod}",
		Summary: "Two schedulers on a node would use the same Lease, so that only one works.",
	})
	EgressSocket = define(Rule{
		Name:    "EgressSocket",
		Subject: "{Pod} without a mount for an egress socket",
		Summary: "The API server would send traffic to a socket that none of its mounts provides.",
	})
)

// These rules concern the removal of something that the cluster needs.
var (
	LastControlPlanePod = define(Rule{
		Name:             "LastControlPlanePod",
		Alias:            nodeselect.LastControlPlanePod,
		Subject:          "{Pods}",
		Summary:          "The node loses its API server, or its last control-plane Pod.",
		ProtectsPod:      true,
		ProtectsEndpoint: true,
	})
	LastControlPlaneClient = define(Rule{
		Name:        "LastControlPlaneClient",
		Alias:       nodeselect.LastControlPlanePod,
		Subject:     "{Pods} beside {servers}",
		Summary:     "A node with an API server loses its controller manager or its scheduler.",
		ProtectsPod: true,
	})
	EtcdInUse = define(Rule{
		Name:             "EtcdInUse",
		Alias:            nodeselect.LastControlPlanePod,
		Subject:          "{etcd} used by {Pod}",
		Summary:          "The node loses the etcd member that its API server uses.",
		ProtectsPod:      true,
		ProtectsEndpoint: true,
	})
	ControlPlaneEndpoint = define(Rule{
		Name:             "ControlPlaneEndpoint",
		Alias:            nodeselect.LastControlPlanePod,
		Subject:          "control-plane endpoint",
		Scope:            ScopeCondition,
		Summary:          "The cluster's address would be lost, or was lost with the change.",
		ProtectsEndpoint: true,
	})
	AgentAccess = define(Rule{
		Name:    "AgentAccess",
		Alias:   nodeselect.LastControlPlanePod,
		Subject: "agent access",
		Scope:   ScopeCommit,
		Summary: "The change has locked the agent out of its API server.",
	})
)

// These rules concern etcd's members and data.
var (
	EtcdHealth = define(Rule{
		Name:           "EtcdHealth",
		Alias:          nodeselect.EtcdQuorum,
		Scope:          ScopeNone,
		Summary:        "etcd cannot spare the node's member now.",
		ClearsByItself: true,
	})
	TwoEtcdMembers = define(Rule{
		Name:           "TwoEtcdMembers",
		Alias:          nodeselect.EtcdQuorum,
		Subject:        "2 members",
		Scope:          ScopeCondition,
		Summary:        "etcd has two members, so it is down while either restarts.",
		ClearsByItself: true,
	})
	EtcdNoSpace = define(Rule{
		Name:           "EtcdNoSpace",
		Alias:          nodeselect.EtcdQuorum,
		Subject:        "alarm NOSPACE",
		Scope:          ScopeCondition,
		Summary:        "etcd's database has reached its quota.",
		ClearsByItself: true,
	})
	NewEtcdCluster = define(Rule{
		Name:    "NewEtcdCluster",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "a new cluster of {Pod}",
		Scope:   ScopeCondition,
		Summary: "A member without data would start a second cluster.",
	})
	ForceNewCluster = define(Rule{
		Name:    "ForceNewCluster",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "{etcd} with --force-new-cluster",
		Summary: "A member would remove all others from its cluster.",
	})
	EtcdDataLocation = define(Rule{
		Name:    "EtcdDataLocation",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "{etcd} with its data in {path}",
		Summary: "A member would look for its data in another place.",
	})
	ReadOnlyEtcdData = define(Rule{
		Name:    "ReadOnlyEtcdData",
		Alias:   nodeselect.VersionSkew,
		Subject: "{Pod} with a read-only {path}",
		Summary: "A member could not write to its data.",
	})
	EtcdClientPort = define(Rule{
		Name:    "EtcdClientPort",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "{Pod} client port {port} -> {ports}",
		Summary: "A host without an API server drops a client port that it advertises.",
	})
	EtcdClientAddress = define(Rule{
		Name:    "EtcdClientAddress",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "client address of etcd",
		Scope:   ScopeCondition,
		Summary: "A host without an API server drops a client address that it advertises.",
	})
	EtcdPeerPort = define(Rule{
		Name:    "EtcdPeerPort",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "{Pod} peer port {port} -> {ports}",
		Summary: "A member drops the port that the other members use.",
	})
	EtcdPeerAddress = define(Rule{
		Name:    "EtcdPeerAddress",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "peer address of etcd",
		Scope:   ScopeCondition,
		Summary: "A member drops the address that the other members use.",
	})
	LocalEtcdServers = define(Rule{
		Name:    "LocalEtcdServers",
		Alias:   nodeselect.EtcdQuorum,
		Subject: "--etcd-servers={URLs} without a local member",
		Summary: "The API server would have only loopback URLs on which etcd does not listen.",
	})
	EtcdServersConnection = define(Rule{
		Name:           "EtcdServersConnection",
		Alias:          nodeselect.EtcdQuorum,
		Subject:        "connection to --etcd-servers",
		Scope:          ScopeCondition,
		Summary:        "None of the new `--etcd-servers` accepts a connection.",
		ClearsByItself: true,
	})
)
