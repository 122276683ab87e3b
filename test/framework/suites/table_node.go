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
			full: variant{nodes: 4},
			quick: &quickSize{nodes: 2, tests: slices.Concat(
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
			full: variant{nodes: 4},
			// TestAControlPlane is the longest test of the gate. Among more tests than nodes, it could start last.
			quick: &quickSize{nodes: 2, tests: append(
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
			quick: &quickSize{nodes: 1, tests: subtests("TestUpdatesInPlace", "Bootstrap", "MirrorPods", "TheAgentDies")},
		},
		Shard{
			Name: "node-stand-ins",
			tests: []string{
				"TestAStandIn", "TestAStandInOfAnOlderKubelet", "TestAStandInThroughOutages", "TestAStandInForALoadBalancer", "TestStandIn_BecomesStaticDespiteAHungPod",
				"TestASelfHostedControlPlane", "TestASelfHostedControlPlaneOfAnOlderKubelet",
			},
			full: variant{nodes: 4},
			quick: &quickSize{nodes: 1, tests: subtests("TestAStandIn",
				"Bootstrap", "FromStaticToNormal", "MadeFromTheNormalPod", "PowerCutWithoutAPIServerAndGit")},
		},
		Shard{
			// These shards run alone. The containers of all nodes on a machine share one CPU cgroup, in which the Pods of other
			// nodes would starve a temporary Pod, and delay the real API server beyond the timeout of a request.
			Name: "node-rehearsal", tests: []string{"TestRehearsal_NewestKubelet"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-checks", tests: []string{"TestChecks_NewestKubernetes", "TestSafeguards_OnOneControlPlane"},
			full:  variant{nodes: 1, exclusive: true},
			quick: &quickSize{nodes: 1, exclusive: true, tests: []string{"TestSafeguards_OnOneControlPlane"}},
		},
		Shard{
			Name:  "node-accidents",
			tests: []string{"TestAccidents_NewestKubernetes", "TestAccidents_AcceptAnEtcdUpgrade", "TestAccidents_WithExternalEtcd"},
			full:  variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits", tests: []string{"TestCommits_CheapMistakesAndGoodChanges"}, setup: []string{buildComponents + " sops"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-costly", tests: []string{"TestCommits_CostlyMistakes"}, setup: []string{buildComponents + " sops"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-subtle", tests: []string{"TestCommits_SubtleMistakes"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-unusual", tests: []string{"TestCommits_SlowMistakesAndUnusualChanges"}, setup: []string{buildComponents + " sops"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-fields", tests: []string{"TestCommits_FieldMistakesAndHardening"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-reported", tests: []string{"TestCommits_ReportedMistakesAndDeliberateChanges"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-commits-busy", tests: []string{"TestCommits_OnABusyNode"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-sweep", tests: []string{"TestSweep_DropsEachFlagAndMount"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-way-back", setup: []string{buildComponents + " sops"},
			tests: []string{"TestWayBack_IsCheckedBeforeTheWrite", "TestWayBack_IsReportedTrulyAfterTheWrite"},
			full:  variant{nodes: 1},
		},
		Shard{
			Name: "node-backup", tests: []string{"TestBackup_NewestEtcd"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-restore", setup: []string{buildComponents + " minio"},
			tests: []string{"TestRestore_OneNode", "TestRestore_BesideAnEarlyAgent"},
			full:  variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-everyday", setup: []string{buildComponents + " sops"},
			tests: []string{"TestEverydayChanges_AreConfirmed", "TestEverydayChanges_LoginCheckFailsAWrongClientID"},
			full:  variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-backup-cost", tests: []string{"TestBackup_Cost"},
			full: variant{nodes: 1, exclusive: true},
		},
		Shard{
			Name: "node-interruption", tests: []string{"TestInterruption_Downtime"},
			full: variant{nodes: 2, exclusive: true},
		},
		Shard{
			Name: "node-downtime",
			tests: []string{
				"TestAnotherImageGoesInPlace", "TestAnotherImageGoesInPlaceOfAnOlderKubelet", "TestAnotherImageGoesInPlaceOfAnEtcdAlone",
			},
			full: variant{nodes: 1, exclusive: true},
		},
	), Shard{
		// This shard has its own name prefix, so that `make e2e` does not need the components of a second stack.
		Name: "oldest-stack", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestOldestStack", "TestRehearsal_OldestKubelet", "TestChecks_OldestKubernetes", "TestBackup_OldestEtcd", "TestRestore_OldestEtcd"},
		full:  variant{nodes: 1, exclusive: true},
	}, Shard{
		Name: "oldest-accidents", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestAccidents_OldestKubernetes"},
		full:  variant{nodes: 1, exclusive: true},
	}, Shard{
		Name: "oldest-downtime", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " stack-1.31"},
		tests: []string{"TestReplacement_Downtime"},
		full:  variant{nodes: 2, exclusive: true},
		smoke: counts{"replacements": 1},
	}, Shard{
		Name: "upgrade-checks", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " kubernetes-1.36"},
		tests: []string{"TestChecks_AcceptAnUpgrade"},
		full:  variant{nodes: 1, exclusive: true},
	}, Shard{
		Name: "monorepo-node", module: "test", packages: []string{"e2e/singlenode"}, tag: "e2e",
		setup: []string{buildComponents, buildComponents + " kubernetes-1.36"},
		tests: []string{"TestMonorepo_AdoptsAndUpgradesOneCluster"},
		full:  variant{nodes: 1, exclusive: true},
	})
}

// kubeletShards have one shard for each optional kubelet, because two of them take minutes to compile.
func kubeletShards() []Shard {
	const test = "TestKubelets_RollOutAndBack"
	var shards []Shard
	for _, kubelet := range []string{"1.32", "1.33", "1.35", "1.36"} {
		shards = append(shards, Shard{
			Name: "kubelet-" + strings.ReplaceAll(kubelet, ".", "-"), tests: subtests(test, kubelet), setup: []string{buildComponents + " kubelet-" + kubelet},
			full: variant{nodes: 2},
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
			quick: &quickSize{nodes: 1, args: "-p=1", tests: []string{
				"TestAClusterIsToldWhatBecomesOfItsNode", "TestWhoMayDoWhat", "TestEnroll_ManagesGrants", "TestEnroll_GrantsNothingWithoutEnforcement",
				"TestEnroll_Unattended",
				"TestAPageOfAFleet", "TestPage_ShowsEveryKindOfWarning", "TestPage_GuidesAnOperator",
				"TestTheAgentsKeepToWhatAnOperatorDoes",
			}},
		},
		Shard{
			Name: "node-framework", tag: "e2e", packages: []string{"framework/node", "framework/fleet"},
			full: variant{nodes: 2, args: "-p=1"},
		},
		Shard{
			Name: "node-etcd", tag: "e2e", packages: []string{"integration/etcdmembers"},
			full:  variant{nodes: 2, args: "-kills=50"},
			smoke: counts{"kills": 1},
			quick: &quickSize{nodes: 1, args: "-kills=1"},
		},
		Shard{
			Name: "node-backup-stores", tag: "e2e", packages: []string{"integration/backup"}, setup: []string{buildComponents + " minio"},
			full:  variant{nodes: 1},
			quick: &quickSize{nodes: 1},
		},
		Shard{
			Name: "commit-status", tag: "e2e", packages: []string{"integration/commitstatus"}, setup: []string{buildComponents + " gitea"},
			full: variant{nodes: 1},
		},
		Shard{
			Name: "check-flags", tag: "e2e", packages: []string{"integration/checkflags"}, setup: []string{"test/needs.sh podman"},
			full: variant{nodes: 1},
		},
		Shard{
			Name: "monorepo-promotion", tag: "e2e", packages: []string{"integration/promotion"},
			full: variant{nodes: 3},
		},
		Shard{
			Name: "node-renewal", tag: "e2e", packages: []string{"integration/renewal"},
			full:  variant{nodes: 1},
			quick: &quickSize{nodes: 1},
		},
		Shard{
			Name: "package-install", tag: "package", packages: []string{"framework/node", "e2e/packages"},
			tests: []string{"TestAGuestLeavesNoTrace", "TestADebianPackage", "TestAnRPM", "TestUnit_FollowsKubeletCertificateRotation"},
			full:  variant{nodes: 3},
			quick: &quickSize{nodes: 3, tests: []string{"TestADebianPackage"}},
		},
		Shard{
			Name: "package-debian-11", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestPackage_WorksOnDebian11"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "package-upgrade", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestPackage_UpgradesTheLastRelease", "TestPackage_DowngradesToTheLastRelease"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "package-setup", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestSetup_ManagesTheSystemdUnit"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "package-backup", tag: "package", packages: []string{"e2e/packages"}, setup: []string{buildComponents + " minio"},
			tests: []string{"TestUnit_BacksUpOnSchedule"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "package-provisioning", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestProvisioning_InstallsARelease"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "package-repositories", tag: "package", packages: []string{"e2e/packages"},
			tests: []string{"TestRepositories_ServeSignedReleases"},
			full:  variant{nodes: 1},
		},
		Shard{
			Name: "vm-node", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsPerch"},
			full:  variant{nodes: maxNodes},
		},
		Shard{
			Name: "vm-power", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_SurvivesPowerCuts"},
			full:  variant{nodes: maxNodes},
		},
		Shard{
			Name: "vm-maintenance", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsMaintenance"},
			full:  variant{nodes: maxNodes},
		},
		Shard{
			Name: "vm-apiserver", tag: "vm", packages: []string{"e2e/virtualmachine"}, setup: []string{"test/needs.sh vm"},
			tests: []string{"TestMachine_RunsAPIServer"},
			// The emulated API server does not start in time while other work takes its CPUs.
			full: variant{nodes: maxNodes, exclusive: true},
		},
	)
}
