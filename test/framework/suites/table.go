package suites

import (
	"fmt"
	"slices"
)

// maxNodes is the number of real nodes that two cores can run at once. A cluster of three counts as all of them.
const maxNodes = 5

const buildComponents = "test/framework/components/build.sh"

// Table returns all shards in the order in which they start.
func Table() []Shard {
	return slices.Concat(nodeShards(), serverShards(), fleetShards(), kubeadmShards(), scaleShards(),
		cpuShards(), simulatorShards(), fuzzShards(), benchmarkShards())
}

// nodeShards run on single real nodes.
func nodeShards() []Shard {
	return append(withDefaults(Shard{module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e", setup: []string{buildComponents}},
		Shard{
			Name: "node-core",
			// Without a recent runc, only TestStaticPodsWithConfigMaps fails.
			setup: []string{buildComponents + " runc || true"},
			tests: []string{
				"TestAControlPlane", "TestAKubeletWithoutAnyAPI", "TestAnOlderKubeletWithoutAnyAPI", "TestFaultsOfTheMachine",
				"TestFaultsOfAKubeletWithoutAnyAPI", "TestAKubeadmNodeIsTakenOverWithoutARestart", "TestANodeThatRunsAlready",
				"TestANodeLikeTyphoonsIsTakenOver", "TestPodsOfAStaticPodURLAreTakenOver", "TestImagesAreOnTheNodeBeforehand",
				"TestPodsThatMove", "TestARealNodeFaresAsASimulatedOne", "TestStaticPodsWithConfigMaps",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: []string{"TestPodsOfAStaticPodURLAreTakenOver"}},
			quick: &variant{nodes: 3, tests: slices.Concat(
				[]string{
					"TestAControlPlane", "TestAnOlderKubeletWithoutAnyAPI", "TestFaultsOfTheMachine", "TestFaultsOfAKubeletWithoutAnyAPI",
					"TestAKubeadmNodeIsTakenOverWithoutARestart", "TestANodeThatRunsAlready", "TestANodeLikeTyphoonsIsTakenOver/TakeOver",
					"TestPodsOfAStaticPodURLAreTakenOver", "TestImagesAreOnTheNodeBeforehand", "TestPodsThatMove",
					"TestARealNodeFaresAsASimulatedOne",
				},
				subtests("TestAKubeletWithoutAnyAPI", "Bootstrap", "Upgrade", "BadFlag"),
				subtests("TestStaticPodsWithConfigMaps", "ReadByOthersThanRoot", "AnAuditPolicyComesByPush", "DeletedUnderARunningPod"),
			)},
		},
		Shard{
			Name: "node-faults",
			tests: []string{
				"TestFaultsOfAControlPlane", "TestRollback_OfAnEtcdMinorUpgrade", "TestOutagesThatOthersHaveReported",
				"TestEncryptionAtRest", "TestSteering",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: subtests("TestFaultsOfAControlPlane", "Bootstrap", "OnlyTheSchedulerChanges")},
			quick: &variant{nodes: 1, tests: slices.Concat(
				subtests("TestFaultsOfAControlPlane",
					"Bootstrap", "RollbackOfTheAPIServer", "OnlyTheSchedulerChanges", "EtcdReadyButNotForTheAPIServer", "APIServerDownDuring"),
				subtests("TestRollback_OfAnEtcdMinorUpgrade", "Bootstrap", "WrongProbeKeepsTheNewImage"),
				subtests("TestSteering", "back"),
			)},
		},
		Shard{
			Name: "node-updates",
			tests: []string{
				"TestUpdatesInPlace", "TestUpdatesInPlaceOfAnOlderKubelet", "TestAnOlderKubeletWithItsAPIServer",
				"TestAnOlderKubeletWhoseAPIServerIsAway",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: subtests("TestAnOlderKubeletWithItsAPIServer", "Bootstrap", "Grant")},
			quick: &variant{nodes: 2, tests: slices.Concat(
				subtests("TestUpdatesInPlace", "Bootstrap", "MirrorPods", "TheAgentDies", "AnOldContainerThatEndsSlowly"),
				subtests("TestAnOlderKubeletWithItsAPIServer", "Bootstrap", "Grant", "Upgrade", "Evidence"),
			)},
		},
		Shard{
			Name: "node-stand-ins",
			tests: []string{
				"TestAStandIn", "TestAStandInOfAnOlderKubelet", "TestAStandInThroughOutages", "TestAStandInForALoadBalancer",
				"TestASelfHostedControlPlane", "TestASelfHostedControlPlaneOfAnOlderKubelet",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: subtests("TestAStandIn", "Bootstrap", "FromStaticToNormal")},
			quick: &variant{nodes: 1, tests: subtests("TestAStandIn",
				"Bootstrap", "FromStaticToNormal", "MadeFromTheNormalPod", "PowerCutWithoutAPIServerAndGit")},
		},
		Shard{
			// These shards run alone. The containers of all nodes on a machine share one CPU cgroup, in which the Pods of other
			// nodes would starve a temporary Pod, and delay the real API server beyond the timeout of a request.
			Name: "node-rehearsal", tests: []string{"TestRehearsal_NewestKubelet"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, tests: subtests("TestRehearsal_NewestKubelet", "Adoption", "Apply")},
			quick: &variant{nodes: 1, exclusive: true, tests: subtests("TestRehearsal_NewestKubelet", "Adoption", "Mistakes")},
		},
		Shard{
			Name: "node-checks", tests: []string{"TestChecks_NewestKubernetes"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, tests: subtests("TestChecks_NewestKubernetes", "Adoption", "Lockout")},
			quick: &variant{nodes: 1, exclusive: true, tests: subtests("TestChecks_NewestKubernetes", "Adoption", "KubeletMistakes", "Lockout")},
		},
		Shard{
			Name: "node-backup", tests: []string{"TestBackup_NewestEtcd"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestBackup_NewestEtcd", "Adoption", "GoodBackup")},
			quick: &variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-restore", tests: []string{"TestRestore_OneNode"}, setup: []string{buildComponents + " minio"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestRestore_OneNode", "Adoption", "Restore")},
		},
		Shard{
			Name: "node-everyday", tests: []string{"TestEverydayChanges_AreConfirmed"}, setup: []string{buildComponents + " sops"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestEverydayChanges_AreConfirmed", "Pod")},
		},
		Shard{
			Name: "node-backup-cost", tests: []string{"TestBackup_Cost"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestBackup_Cost", "Adoption", "102MiB")},
		},
		Shard{
			Name:  "node-mirror-pods",
			tests: subtests("TestUpdatesInPlace", "Bootstrap", "MirrorPods"),
			full:  variant{nodes: 1, args: "-updates=50"},
			smoke: variant{nodes: 1, args: "-updates=1"},
		},
		Shard{
			Name: "node-downtime",
			tests: []string{
				"TestAnotherImageGoesInPlace", "TestAnotherImageGoesInPlaceOfAnOlderKubelet", "TestAnotherImageGoesInPlaceOfAnEtcdAlone",
			},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, tests: subtests("TestAnotherImageGoesInPlace", "Bootstrap")},
		},
	), Shard{
		// This shard has its own name prefix, so that `make e2e` does not need the components of a second stack.
		Name: "oldest-stack", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestOldestStack", "TestRehearsal_OldestKubelet", "TestChecks_OldestKubernetes", "TestBackup_OldestEtcd", "TestRestore_OldestEtcd"},
		full:  variant{nodes: 1, exclusive: true},
		smoke: variant{nodes: 1, tests: subtests("TestOldestStack", "Adoption")},
	}, Shard{
		Name: "upgrade-checks", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " kubernetes-1.36"},
		tests: []string{"TestChecks_AcceptAnUpgrade"},
		full:  variant{nodes: 1, exclusive: true},
		smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestChecks_AcceptAnUpgrade", "with_emulation")},
	}, Shard{
		Name: "monorepo-node", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " kubernetes-1.36"},
		tests: []string{"TestMonorepo_AdoptsAndUpgradesOneCluster"},
		full:  variant{nodes: 1, exclusive: true},
		smoke: variant{nodes: 1, tests: subtests("TestMonorepo_AdoptsAndUpgradesOneCluster", "Adoption")},
	})
}

// serverShards test the framework, the packages, and perch's use of a real API server, etcd and browser.
func serverShards() []Shard {
	return withDefaults(Shard{module: "test", setup: []string{buildComponents}},
		Shard{
			Name: "node-api", tag: "e2e",
			packages: []string{"integration/fleetreport", "integration/clusterpolicy", "integration/fleetpage", "integration/fleetcommands"},
			full:     variant{nodes: 1, args: "-p=1"},
			smoke:    variant{nodes: 1, args: "-p=1", tests: []string{"TestTheAgentsKeepToWhatAnOperatorDoes"}},
			quick:    &variant{nodes: 1, args: "-p=1"},
		},
		Shard{
			Name: "node-framework", tag: "e2e", packages: []string{"framework/node", "framework/fleet"},
			full:  variant{nodes: 2, args: "-p=1"},
			smoke: variant{nodes: 1, args: "-p=1", tests: []string{"TestNodeLeavesNoTrace"}},
			quick: &variant{nodes: 2, args: "-p=1"},
		},
		Shard{
			Name: "node-etcd", tag: "e2e", packages: []string{"integration/etcdmembers"},
			full:  variant{nodes: 2, args: "-kills=50"},
			smoke: variant{nodes: 1, args: "-kills=1", tests: []string{"TestAKilledEtcdHasAllThatItHasAcknowledged"}},
			quick: &variant{nodes: 2},
		},
		Shard{
			Name: "node-backup-stores", tag: "e2e", packages: []string{"integration/backup"}, setup: []string{buildComponents + " minio"},
			full:  variant{nodes: 1},
			smoke: variant{nodes: 1, tests: []string{"TestBackup_ToS3"}},
			quick: &variant{nodes: 1},
		},
		Shard{
			Name: "commit-status", tag: "e2e", packages: []string{"integration/commitstatus"}, setup: []string{buildComponents + " gitea"},
			full:  variant{nodes: 1},
			smoke: variant{nodes: 1, tests: []string{"TestCommitStatus_NodeWithoutCluster"}},
		},
		Shard{
			Name: "monorepo-promotion", tag: "e2e", packages: []string{"integration/promotion"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2},
		},
		Shard{
			Name: "node-renewal", tag: "e2e", packages: []string{"integration/renewal"},
			full:  variant{nodes: 1},
			smoke: variant{nodes: 1},
			quick: &variant{nodes: 1},
		},
		Shard{
			Name: "package-install", tag: "package", packages: []string{"framework/node", "e2e/packages"},
			tests: []string{"TestAGuestLeavesNoTrace", "TestADebianPackage", "TestAnRPM", "TestUnit_FollowsKubeletCertificateRotation"},
			full:  variant{nodes: 3},
			smoke: variant{nodes: 2, tests: subtests("TestADebianPackage", "it_is_installed,_and_does_nothing_until_there_is_something_to_follow")},
			quick: &variant{nodes: 3},
		},
		Shard{
			Name: "package-setup", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestSetup_ManagesTheSystemdUnit"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2, tests: subtests("TestSetup_ManagesTheSystemdUnit", "the_package_suggests_perch_setup")},
		},
		Shard{
			Name: "package-backup", tag: "package", packages: []string{"e2e/packages"}, setup: []string{buildComponents + " minio"},
			tests: []string{"TestUnit_BacksUpOnSchedule"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2, tests: subtests("TestUnit_BacksUpOnSchedule", "backups_reach_the_bucket,_and_pass_a_drill")},
		},
		Shard{
			Name: "package-provisioning", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestProvisioning_InstallsARelease"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2, tests: subtests("TestProvisioning_InstallsARelease", "Ansible_installs_and_upgrades_perch")},
		},
	)
}

// fleetShards run on three real control plane nodes.
func fleetShards() []Shard {
	const (
		holder   = "TestAFleet/the_holder_of_the_slot_fails"
		disaster = "TestDisasterRecoveryAsItIsWritten"
		recovery = "TestRecovery_OnThreeNodes"
		identity = "TestKubeletIdentity_WorksWithoutTheLocalAPIServer"
		statuses = "TestCommitStatus_OnGitea"
		upgrade  = "TestUpgrade_IsReversibleUntilFinalized"
	)
	shard := func(name, smoke string, tests ...string) Shard {
		return Shard{Name: name, tests: tests, full: variant{nodes: maxNodes}, smoke: variant{nodes: maxNodes, tests: []string{smoke}}}
	}
	return withDefaults(Shard{module: "test", packages: []string{"e2e/multinode"}, tag: "e2efleet", setup: []string{buildComponents}},
		shard("fleet-rollout", "TestAFleet/a_bad_commit_stops_at_the_first_node", "TestAFleet"),
		shard("fleet-rollback", holder+"/killed/changes", "TestAFleet/all_are_told_to_go_back_at_once", holder+"/killed"),
		shard("fleet-outages", holder+"/cut_off/changes",
			"TestAFleet/a_member_of_etcd_is_down", "TestAFleet/there_is_no_API_server", holder+"/cut_off"),
		shard("fleet-reboots", holder+"/rebooted/changes", holder+"/rebooted", holder+"/deleted"),
		shard("fleet-restore", disaster+"/a_disk_has_died", disaster),
		shard("fleet-quorum", disaster+"/a_node_is_removed_for_good", disaster+"/quorum_is_lost", disaster+"/a_node_is_removed_for_good"),
		shard("fleet-backup", recovery+"/a_backup_is_restored", recovery),
		shard("fleet-adoption", "TestREADME_AdoptsThreeNodes/adopts_without_a_restart", "TestREADME_AdoptsThreeNodes"),
		shard("fleet-etcd-data", "TestEtcdData_SurvivesOneLineChanges/dangerous_changes_are_refused", "TestEtcdData_SurvivesOneLineChanges"),
		shard("fleet-keys", "TestKeyRotation_OnThreeNodes/encryption_is_not_enabled_in_one_commit", "TestKeyRotation_OnThreeNodes"),
		shard("fleet-bootstrap", "TestACrashLeavesNothing",
			"TestAgentsBringTheNodesUp", "TestByHand", "TestACrashLeavesNothing", "TestADoomedCluster"),
		shard("fleet-identity", identity+"/the_kubelet_rotates_its_certificate_under_the_running_agent", identity),
		shard("fleet-clients", "TestClients_DuringRollback", "TestClients_DuringRollout", "TestClients_DuringBalancedRollout", "TestClients_DuringRollback"),
		shard("fleet-clients-manual", "TestClients_DuringManualUpgrade/graceful", "TestClients_DuringManualUpgrade"),
		shard("fleet-clients-failure", "TestClients_DuringNodeFailure/graceful/a_follower_hangs", "TestClients_DuringNodeFailure"),
		shard("fleet-restart", "TestRestart_OnThreeNodes/perch_restart", "TestRestart_OnThreeNodes"),
		Shard{
			Name: "fleet-commit-status", setup: []string{buildComponents + " gitea"}, tests: []string{statuses},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests(statuses, "an_unknown_flag_fails_with_the_program's_own_error")},
		},
		Shard{
			Name: "fleet-upgrade", setup: []string{buildComponents + " kubernetes-1.36"}, tests: []string{upgrade},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests(upgrade, "the_new_binaries_emulate_the_old_version")},
		},
	)
}

// kubeadmShards run the real kubeadm against nodes of the previous Kubernetes release.
func kubeadmShards() []Shard {
	return withDefaults(Shard{module: "test", packages: []string{"e2e/kubeadm"}, tag: "e2ekubeadm", setup: []string{buildComponents + " kubernetes-1.36"}},
		Shard{
			Name: "kubeadm-upgrade", tests: []string{"TestKubeadmUpgradesANode", "TestPlainKubeadmUpgrade_ServesWithoutEncryptionUnlessProtected"},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, args: "-short", tests: subtests("TestKubeadmUpgradesANode", "with_a_hold")},
		},
		Shard{
			Name: "kubeadm-recipes", tests: []string{"TestAnUpgradeAndAJoinAsTheyAreWritten"},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, args: "-short"},
		},
	)
}

// scaleShards run many agents against a real API server.
func scaleShards() []Shard {
	const rollout = "TestAFleetChangesOneNodeAfterTheOther"
	return withDefaults(Shard{module: "test", packages: []string{"perf/scale"}, tag: "scale", setup: []string{buildComponents}},
		Shard{
			Name:  "scale-push",
			full:  variant{nodes: 1, exclusive: true, args: "-only=push"},
			smoke: variant{nodes: 1, args: "-only=push -nodes=10 -groups=2 -idle=0s", tests: []string{rollout}},
		},
		Shard{
			Name: "scale-faults", tests: []string{rollout},
			full: variant{nodes: 1, exclusive: true, args: "-only=faults"},
			// Four groups are the fewest in which two slot holders die, so that one of them is deleted. Its group has two
			// slots both before and after that, so its slot is taken over.
			smoke: variant{nodes: 1, args: "-only=faults -nodes=20 -groups=4 -percent=50 -patient=10m"},
		},
	)
}

// cpuShards need no server.
func cpuShards() []Shard {
	const (
		matrix = "TestTheNodeIsAlwaysOnARecordedWayAndGetsToItsEnd"
		soak   = "TestPollsAndCommitsLeaveNothingBehind"
		race   = "CGO_ENABLED=1 go test -race -timeout=90m "
	)
	return slices.Concat(
		[]Shard{{
			Name: "race", kind: script,
			full:  variant{args: race + "$(test/concurrent.sh)"},
			smoke: variant{args: race + "./internal/httpserver"},
			quick: &variant{args: race + "$(test/concurrent.sh)"},
		}},
		withDefaults(Shard{module: "test", packages: []string{"integration/crash"}, tag: "crash"},
			Shard{
				Name: "crash-upgrades", tests: subtests(matrix, "upgrade", "upgrade,_rolled_back", "upgrade,_damaged_cache"),
				smoke: variant{args: "-every=50", tests: subtests(matrix, "upgrade/killed")},
				quick: &variant{args: "-every=8"},
			},
			Shard{
				Name: "crash-rehearsals", tests: subtests(matrix, "rehearsal_passes", "rehearsal_refuses"),
				smoke: variant{args: "-every=50", tests: subtests(matrix, "rehearsal_refuses/killed")},
				quick: &variant{args: "-every=16"},
			},
			Shard{
				Name: "crash-other", tests: []string{matrix, "TestAMissingSyncIsFound"},
				smoke: variant{args: "-every=50", tests: subtests(matrix, "heal/power_cut")},
				quick: &variant{args: "-every=8"},
			},
		),
		withDefaults(Shard{module: "test", packages: []string{"perf/soak"}, tag: "soak"},
			Shard{Name: "soak-http", tests: []string{soak}, smoke: variant{args: "-polls=2000 -commits=50"}},
			Shard{Name: "soak-ssh", tests: subtests(soak, "ssh"), smoke: variant{args: "-ssh-polls=200 -commits=50"}},
		),
		[]Shard{
			{
				Name: "watcher", module: "test/conformance/parity", packages: []string{"watcher"},
				smoke: variant{args: "-applies=500"},
				quick: &variant{args: "-applies=2000"},
			},
			{
				Name: "package-contents", kind: script, module: "test", packages: []string{"integration/contents"}, tag: "packages",
				full:  variant{args: "make packages-check"},
				smoke: variant{args: "make packages-check ONCE_MORE=cached ARCHES=$(go env GOARCH)"},
			},
			{
				Name: "release", module: "test", packages: []string{"integration/release"}, tag: "packages",
				smoke: variant{tests: []string{"TestMakeRelease_RefusesBadInput", "TestMakeInstall_HonorsPrefix"}},
			},
			{
				Name: "sops", module: "test", packages: []string{"conformance/sops"}, tag: "e2e",
				smoke: variant{tests: []string{"TestFilesOfTheRealSopsAreReadToTheByte"}},
			},
			{
				// `make test` runs this package with -short, which omits the attacks that exhaust a limit on time or size.
				Name: "attack", module: "test", packages: []string{"integration/attack"},
				smoke: variant{tests: subtests("TestNoAttackChangesTheNode", "rewrites")},
				quick: &variant{tests: subtests("TestNoAttackChangesTheNode", "packs", "slow_packs", "sizes", "yaml", "renders")},
			},
			{
				Name: "scaffold", module: ".", packages: []string{"cmd/perch/internal/repo/scaffold"},
				tests: []string{"TestAnyEditOfBaseReachesAllNodesOrIsAnError"},
				full:  variant{args: "-fleets=1000"},
				smoke: variant{args: "-fleets=2"},
			},
			{
				Name: "scaffold-variables", module: ".", packages: []string{"cmd/perch/internal/repo/scaffold"},
				tests: []string{"TestImport_AnyFlagInBaseReachesEveryNode", "TestImport_AnyPods", "TestConvert_AnyGeneratedRepository", "TestAnyOtherNodeCanBeAdded"},
				full:  variant{args: "-imported-fleets=30 -added-nodes=15"},
				smoke: variant{args: "-imported-fleets=1"},
			},
			{
				Name: "pack-index", module: ".", packages: []string{"gitsrc/pack"}, tests: []string{"TestTheIndexIsTheOneThatGitMakes"},
				full: variant{args: "-times=5"},
			},
		},
	)
}

// simulatorShards divide the first 100,000 seeds among themselves. Two more shards have the other seeded tests.
func simulatorShards() []Shard {
	const count, seeds = 8, 100_000 / 8
	var shards []Shard
	for i := range count {
		from := fmt.Sprintf("-simulate.from=%d", 1+i*seeds)
		shards = append(shards, Shard{
			Name: fmt.Sprintf("simulate-%d", i+1), module: ".", packages: []string{"cmd/perch/internal/simulator"},
			tests: []string{"TestEveryOrderOfEvents"},
			full:  variant{args: fmt.Sprintf("%s -simulate.runs=%d", from, seeds)},
			smoke: variant{args: from + " -simulate.runs=10"},
		})
	}
	shards[0].quick = &variant{args: "-simulate.runs=2000 -simulate.commit=$(git rev-parse HEAD)"}
	scenarios := variant{args: "-simulate.histories=20 -simulate.twice=10 -simulate.upgrades=2"}
	return append(shards, Shard{
		Name: "simulate-scenarios", module: ".", packages: []string{"cmd/perch/internal/simulator"},
		tests: []string{"TestHistory_LengthChangesNoManifest", "TestASeedTellsTheSameStoryEachTime", "TestFleet_MinorUpgrades"},
		full:  scenarios,
		smoke: variant{args: "-simulate.histories=1 -simulate.twice=1 -simulate.upgrades=1"},
		quick: &scenarios,
	}, Shard{
		Name: "simulate-barriers", module: ".", packages: []string{"cmd/perch/internal/simulator"},
		tests: []string{"TestFleet_KeepsBarriersInGitWorkflows"},
		full:  variant{args: "-simulate.workflows=4000"},
		smoke: variant{args: "-simulate.workflows=10"},
		quick: &variant{args: "-simulate.workflows=20"},
	})
}

// fuzzShards run each target for two minutes. At smoke size they run the first target for 100 inputs.
func fuzzShards() []Shard {
	shard := func(name string, targets ...string) Shard {
		return Shard{Name: name, kind: fuzzer, tests: targets, full: variant{args: "2m"}, smoke: variant{args: "100x", tests: targets[:1]}}
	}
	return []Shard{
		shard("fuzz-git", "FuzzDelta", "FuzzReceive", "FuzzTree", "FuzzAdvertisement", "FuzzRefs", "FuzzPack", "FuzzParse"),
		shard("fuzz-files", "FuzzDecode", "FuzzDocuments", "FuzzLoad", "FuzzRead", "FuzzState", "FuzzCommitAndTag", "FuzzTrustFiles", "FuzzOf"),
		shard("fuzz-fleet", "FuzzWindow", "FuzzFleet", "FuzzOverlays", "FuzzSubstitution", "FuzzDigest", "FuzzCheck", "FuzzDecide", "FuzzByName"),
	}
}

// benchmarkShards fail on wrong results, never on timings.
func benchmarkShards() []Shard {
	shard := func(name, smoke string, tests ...string) Shard {
		return Shard{
			Name: name, kind: benchmark, tests: tests,
			full:  variant{exclusive: true},
			smoke: variant{args: "-rounds=1 -source-rounds=1 -polls=101", tests: []string{smoke}},
		}
	}
	return withDefaults(Shard{module: "test", packages: []string{"perf/bench"}, tag: "bench"},
		shard("bench-agent", "BenchmarkMemory", "BenchmarkApply", "BenchmarkMemory"),
		shard("bench-render", "BenchmarkRender/few-listed", "BenchmarkRender", "BenchmarkConfigMaps"),
		shard("bench-source", "BenchmarkSourceFetch/one-commit", "BenchmarkSourceFetch", "BenchmarkSourcePoll"),
		shard("bench-monorepo", "BenchmarkMonorepo/first", "BenchmarkMonorepo"),
	)
}

// withDefaults fills in the module, packages and tag that the shards omit, and prepends the common setup.
func withDefaults(defaults Shard, shards ...Shard) []Shard {
	for i := range shards {
		shard := &shards[i]
		shard.module = defaults.module
		shard.setup = slices.Concat(defaults.setup, shard.setup)
		if shard.packages == nil {
			shard.packages = defaults.packages
		}
		if shard.tag == "" {
			shard.tag = defaults.tag
		}
	}
	return shards
}

// subtests returns the full names of subtests of a test.
func subtests(test string, names ...string) []string {
	var full []string
	for _, name := range names {
		full = append(full, test+"/"+name)
	}
	return full
}
