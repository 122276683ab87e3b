package suites

import (
	"slices"
	"strings"
)

// nodeShards run on single real nodes.
func nodeShards() []Shard {
	return append(withDefaults(Shard{module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e", setup: []string{buildComponents}},
		Shard{
			Name: "node-core",
			// Without a recent runc, only TestStaticPodsWithConfigMaps fails.
			setup: []string{buildComponents + " runc || true"},
			tests: []string{
				"TestAKubeletWithoutAnyAPI", "TestAnOlderKubeletWithoutAnyAPI", "TestFaultsOfTheMachine",
				"TestFaultsOfAKubeletWithoutAnyAPI", "TestAKubeadmNodeIsTakenOverWithoutARestart", "TestANodeThatRunsAlready",
				"TestANodeLikeTyphoonsIsTakenOver", "TestPodsOfAStaticPodURLAreTakenOver", "TestImagesAreOnTheNodeBeforehand",
				"TestPodsThatMove", "TestARealNodeFaresAsASimulatedOne", "TestStaticPodsWithConfigMaps",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: []string{"TestPodsOfAStaticPodURLAreTakenOver"}},
			quick: &variant{nodes: 2, tests: slices.Concat(
				[]string{
					"TestAnOlderKubeletWithoutAnyAPI", "TestAKubeadmNodeIsTakenOverWithoutARestart",
					"TestPodsOfAStaticPodURLAreTakenOver", "TestImagesAreOnTheNodeBeforehand", "TestARealNodeFaresAsASimulatedOne",
				},
				subtests("TestStaticPodsWithConfigMaps", "ReadByOthersThanRoot", "AnAuditPolicyComesByPush", "DeletedUnderARunningPod"),
			)},
		},
		Shard{
			Name: "node-faults",
			tests: []string{
				"TestAControlPlane", "TestFaultsOfAControlPlane", "TestRollback_OfAnEtcdMinorUpgrade", "TestOutagesThatOthersHaveReported",
				"TestEncryptionAtRest", "TestSteering",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: subtests("TestFaultsOfAControlPlane", "Bootstrap", "OnlyTheSchedulerChanges")},
			// TestAControlPlane is the longest test of the gate. Among more tests than nodes, it could start last.
			quick: &variant{nodes: 2, tests: append(
				subtests("TestFaultsOfAControlPlane", "Bootstrap", "RollbackOfTheAPIServer", "OnlyTheSchedulerChanges"), "TestAControlPlane",
			)},
		},
		Shard{
			Name: "node-updates",
			tests: []string{
				"TestUpdatesInPlace", "TestUpdatesInPlaceOfAnOlderKubelet", "TestAnOlderKubeletWithItsAPIServer",
				"TestAnOlderKubeletWhoseAPIServerIsAway", "TestKeepPods_OutliveTheirKubelet",
			},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, tests: subtests("TestAnOlderKubeletWithItsAPIServer", "Bootstrap", "Grant")},
			quick: &variant{nodes: 1, tests: subtests("TestUpdatesInPlace", "Bootstrap", "MirrorPods", "TheAgentDies")},
		},
		Shard{
			Name: "node-stand-ins",
			tests: []string{
				"TestAStandIn", "TestAStandInOfAnOlderKubelet", "TestAStandInThroughOutages", "TestAStandInForALoadBalancer", "TestStandIn_BecomesStaticDespiteAHungPod",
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
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestRehearsal_NewestKubelet", "Adoption", "Apply")},
		},
		Shard{
			Name: "node-checks", tests: []string{"TestChecks_NewestKubernetes", "TestSafeguards_OnOneControlPlane"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestChecks_NewestKubernetes", "Adoption", "Lockout")},
			quick: &variant{nodes: 1, exclusive: true, tests: []string{"TestSafeguards_OnOneControlPlane"}},
		},
		Shard{
			Name:  "node-accidents",
			tests: []string{"TestAccidents_NewestKubernetes", "TestAccidents_AcceptAnEtcdUpgrade", "TestAccidents_WithExternalEtcd"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestAccidents_NewestKubernetes", "Adoption", "Etcd")},
		},
		Shard{
			Name: "node-commits", tests: []string{"TestCommits_CheapMistakesAndGoodChanges"}, setup: []string{buildComponents + " sops"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestCommits_CheapMistakesAndGoodChanges", "unknown_flag", "another_Pod")},
		},
		Shard{
			Name: "node-commits-costly", tests: []string{"TestCommits_CostlyMistakes"}, setup: []string{buildComponents + " sops"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestCommits_CostlyMistakes", "a_wrong_backend_in_haproxy")},
		},
		Shard{
			Name: "node-commits-subtle", tests: []string{"TestCommits_SubtleMistakes"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestCommits_SubtleMistakes", "a_wrong_liveness_port")},
		},
		Shard{
			Name: "node-commits-unusual", tests: []string{"TestCommits_SlowMistakesAndUnusualChanges"}, setup: []string{buildComponents + " sops"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestCommits_SlowMistakesAndUnusualChanges", "a_hardened_API_server")},
		},
		Shard{
			Name: "node-backup", tests: []string{"TestBackup_NewestEtcd"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestBackup_NewestEtcd", "Adoption", "GoodBackup")},
		},
		Shard{
			Name: "node-restore", setup: []string{buildComponents + " minio"},
			tests: []string{"TestRestore_OneNode", "TestRestore_BesideAnEarlyAgent"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestRestore_OneNode", "Adoption", "Restore")},
		},
		Shard{
			Name: "node-everyday", setup: []string{buildComponents + " sops"},
			tests: []string{"TestEverydayChanges_AreConfirmed", "TestEverydayChanges_LoginCheckFailsAWrongClientID"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestEverydayChanges_AreConfirmed", "Pod")},
		},
		Shard{
			Name: "node-backup-cost", tests: []string{"TestBackup_Cost"},
			full:  variant{nodes: 1, exclusive: true},
			smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestBackup_Cost", "Adoption", "102MiB")},
		},
		Shard{
			Name: "node-interruption", tests: []string{"TestInterruption_Downtime"},
			full:  variant{nodes: 2, exclusive: true},
			smoke: variant{nodes: 1, tests: subtests("TestInterruption_Downtime", "perch/Adoption")},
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
		Name: "oldest-accidents", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestAccidents_OldestKubernetes"},
		full:  variant{nodes: 1, exclusive: true},
		smoke: variant{nodes: 1, exclusive: true, tests: subtests("TestAccidents_OldestKubernetes", "Adoption", "EtcdTuning")},
	}, Shard{
		Name: "oldest-downtime", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestReplacement_Downtime"},
		full:  variant{nodes: 2, exclusive: true},
		smoke: variant{nodes: 1, args: "-replacements=1", tests: subtests("TestReplacement_Downtime", "1.34")},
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

// kubeletShards have one shard for each optional kubelet, because two of them take minutes to compile.
func kubeletShards() []Shard {
	const test = "TestKubelets_RollOutAndBack"
	var shards []Shard
	for _, kubelet := range []string{"1.32", "1.33", "1.35", "1.36"} {
		shards = append(shards, Shard{
			Name: "kubelet-" + strings.ReplaceAll(kubelet, ".", "-"), tests: subtests(test, kubelet), setup: []string{buildComponents + " kubelet-" + kubelet},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 1, tests: subtests(test+"/"+kubelet, "Adoption")},
		})
	}
	shards[0].tests = []string{test} // This shard also runs any subtest that has no shard of its own.
	return withDefaults(Shard{module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e", setup: []string{buildComponents}}, shards...)
}

// serverShards test the framework, the packages, and perch's use of a real API server, etcd and browser.
func serverShards() []Shard {
	return withDefaults(Shard{module: "test", setup: []string{buildComponents}},
		Shard{
			Name: "node-api", tag: "e2e",
			packages: []string{"integration/fleetreport", "integration/clusterpolicy", "integration/fleetpage", "integration/fleetcommands"},
			full:     variant{nodes: 1, args: "-p=1"},
			smoke:    variant{nodes: 1, args: "-p=1", tests: []string{"TestTheAgentsKeepToWhatAnOperatorDoes"}},
			quick: &variant{nodes: 1, args: "-p=1", tests: []string{
				"TestAClusterIsToldWhatBecomesOfItsNode", "TestWhoMayDoWhat", "TestEnroll_ManagesGrants", "TestEnroll_GrantsNothingWithoutEnforcement",
				"TestEnroll_Unattended",
				"TestAPageOfAFleet", "TestPage_ShowsEveryKindOfWarning", "TestTheAgentsKeepToWhatAnOperatorDoes",
			}},
		},
		Shard{
			Name: "node-framework", tag: "e2e", packages: []string{"framework/node", "framework/fleet"},
			full:  variant{nodes: 2, args: "-p=1"},
			smoke: variant{nodes: 1, args: "-p=1", tests: []string{"TestNodeLeavesNoTrace"}},
		},
		Shard{
			Name: "node-etcd", tag: "e2e", packages: []string{"integration/etcdmembers"},
			full:  variant{nodes: 2, args: "-kills=50"},
			smoke: variant{nodes: 1, args: "-kills=1", tests: []string{"TestAKilledEtcdHasAllThatItHasAcknowledged"}},
			quick: &variant{nodes: 1, args: "-kills=1"},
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
			Name: "check-flags", tag: "e2e", packages: []string{"integration/checkflags"}, setup: []string{"test/needs.sh podman"},
			full:  variant{nodes: 1},
			smoke: variant{nodes: 1},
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
			quick: &variant{nodes: 3, tests: []string{"TestADebianPackage"}},
		},
		Shard{
			Name: "package-debian-11", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestPackage_WorksOnDebian11"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2, tests: subtests("TestPackage_WorksOnDebian11", "it_is_installed,_and_does_nothing_until_there_is_something_to_follow")},
		},
		Shard{
			Name: "package-upgrade", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestPackage_UpgradesTheLastRelease", "TestPackage_DowngradesToTheLastRelease"},
			full:  variant{nodes: 2},
			smoke: variant{nodes: 2, tests: append(subtests("TestPackage_DowngradesToTheLastRelease", "an_idle_node_restarts_no_Pod"), "TestPackage_UpgradesTheLastRelease")},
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
		Shard{
			Name: "package-repositories", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestRepositories_ServeSignedReleases"},
			full:  variant{nodes: 1},
			smoke: variant{nodes: 1, tests: subtests("TestRepositories_ServeSignedReleases", "apt/installs_and_upgrades", "dnf/installs_and_upgrades")},
		},
		Shard{
			Name: "vm-node", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsPerch"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests("TestMachine_RunsPerch", "the_Pods_are_adopted", "a_bad_commit_is_rolled_back")},
		},
		Shard{
			Name: "vm-power", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_SurvivesPowerCuts"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests("TestMachine_SurvivesPowerCuts", "ext4/a_manifest_appears")},
		},
		Shard{
			Name: "vm-maintenance", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsMaintenance"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests("TestMachine_RunsMaintenance", "Ansible_upgrades_the_kubelet")},
		},
		Shard{
			Name: "vm-apiserver", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsAPIServer"},
			// The emulated API server does not start in time while other work takes its CPUs.
			full:  variant{nodes: maxNodes, exclusive: true},
			smoke: variant{nodes: maxNodes, exclusive: true, tests: subtests("TestMachine_RunsAPIServer", "the_Pods_are_adopted")},
		},
	)
}
