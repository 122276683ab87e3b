package suites

// fleetShards run on three real control plane nodes.
func fleetShards() []Shard {
	const disaster = "TestDisasterRecoveryAsItIsWritten"
	shard := func(name string, tests ...string) Shard {
		return Shard{Name: name, tests: tests, full: variant{nodes: maxNodes}}
	}
	inUseShard := func(name, test string) Shard {
		inUse := shard(name, test)
		inUse.setup = []string{buildComponents + " addons"}
		return inUse
	}
	hostsShard := func(name, component string, tests ...string) Shard {
		hosts := shard(name, tests...)
		hosts.packages = []string{"e2e/hosts"}
		hosts.setup = []string{buildComponents + " " + component}
		return hosts
	}
	return withDefaults(Shard{module: "test", packages: []string{"e2e/multinode"}, tag: "e2efleet", setup: []string{buildComponents}},
		Shard{
			Name: "fleet-rollout", tests: []string{"TestAFleet"},
			full:  variant{nodes: maxNodes},
			quick: &quickSize{nodes: maxQuickNodes, tests: subtests("TestAFleet", "one_push_upgrades_all")},
		},
		shard("fleet-last-release", "TestFleet_WorksBesideTheLastRelease"),
		shard("fleet-late-failures", "TestLateFailure_KeepsAControllerManagerThatCanLead", "TestLateFailure_StopsTheNextGroup"),
		shard("fleet-late-rollback", "TestLateRollback_OnThreeNodes"),
		shard("fleet-rollback", "TestAFleet/all_are_told_to_go_back_at_once", "TestAFleet/the_holder_of_the_slot_is_deleted"),
		shard("fleet-outages", "TestAFleet/a_member_of_etcd_is_down", "TestAFleet/there_is_no_API_server"),
		shard("fleet-partition", "TestOutage_BlocksNoGoodCommit"),
		shard("fleet-restore", disaster),
		shard("fleet-quorum", disaster+"/quorum_is_lost", disaster+"/a_node_is_removed_for_good"),
		shard("fleet-backup", "TestRecovery_OnThreeNodes"),
		shard("fleet-adoption", "TestREADME_AdoptsThreeNodes"),
		inUseShard("fleet-endpoint", "TestInUse_KeepsItsEndpoint"),
		inUseShard("fleet-endpoint-runbook", "TestInUse_GetsItsEndpointBack"),
		inUseShard("fleet-admission", "TestInUse_KeepsAdmittingPods"),
		inUseShard("fleet-webhook-outage", "TestInUse_TakesCommitsWithoutItsWebhook"),
		shard("fleet-lockout", "TestAuthorizer_CannotLockOutTheRevert"),
		hostsShard("fleet-etcd-hosts", "kubectl", "TestExternalEtcd_WithJoinedHosts", "TestExternalEtcd_ReplacesMachines"),
		hostsShard("fleet-workers", "addons", "TestWorkers_ComeAndGo", "TestStatus_ReadsNodesWithAKubeconfig"),
		hostsShard("fleet-production", "", "TestKMS_ChangesItsKey", "TestLargeEtcd_Benchmark"),
		hostsShard("fleet-external-backup", "minio", "TestExternalEtcd_WithStandaloneHosts", "TestExternalEtcd_AsAService"),
		Shard{
			Name: "fleet-settings", setup: []string{buildComponents + " minio", buildComponents + " sops"},
			packages: []string{"e2e/hosts"}, tests: []string{"TestSettings_OnThreeNodes"},
			full: variant{nodes: maxNodes},
		},
		shard("fleet-repair", "TestRepair_SurvivesOnThreeNodes", "TestOutage_RollbackKeepsTheQuorum"),
		shard("fleet-verdict", "TestVerdict_OnThreeNodes", "TestVerdict_AsksTheCluster"),
		shard("fleet-replace", "TestNodes_ReplacesTheFirstNode"),
		shard("fleet-emptied-member", "TestGracefulSettings_OutlastAnEmptiedMember"),
		shard("fleet-grow", "TestNodes_GrowsFromOneToThree"),
		Shard{
			Name: "fleet-add-endpoint", setup: []string{buildComponents + " addons", buildComponents + " kubectl"},
			packages: []string{"e2e/hosts"}, tests: []string{"TestEndpoint_LetsAPlainClusterGrow"},
			full: variant{nodes: maxNodes},
		},
		shard("fleet-single", "TestSingleNode_ChangesItsAddress", "TestSingleNode_RestoresABackupWithARetiredKey"),
		shard("fleet-single-late-rollback", "TestLateRollback_OnOneNode"),
		shard("fleet-etcd-data", "TestEtcdData_SurvivesOneLineChanges"),
		shard("fleet-keys", "TestKeyRotation_OnThreeNodes"),
		shard("fleet-encryption", "TestEncryption_OnThreeNodes"),
		shard("fleet-everyday", "TestEverydayChanges_OnThreeNodes", "TestCARotation_OnThreeNodes"),
		shard("fleet-bootstrap", "TestAgentsBringTheNodesUp", "TestACrashLeavesNothing", "TestADoomedCluster"),
		shard("fleet-identity", "TestKubeletIdentity_WorksWithoutTheLocalAPIServer"),
		shard("fleet-clients", "TestClients_DuringRollout", "TestClients_DuringBalancedRollout", "TestClients_DuringRollback"),
		Shard{
			Name: "fleet-playbook", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesWithPerch"},
			full:  variant{nodes: maxNodes, exclusive: true},
		},
		Shard{
			Name: "fleet-playbook-no-emulation", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesWithoutEmulation"},
			full:  variant{nodes: maxNodes, exclusive: true},
		},
		Shard{
			Name: "fleet-playbook-in-use", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesAClusterInUse", "TestRole_DecryptsVaultValuesInTheConfiguration"},
			full:  variant{nodes: maxNodes},
		},
		Shard{
			Name: "fleet-playbook-checks",
			setup: []string{
				buildComponents + " kubelet-1.32", buildComponents + " kubelet-1.33", buildComponents + " kubelet-1.35",
				buildComponents + " kubelet-1.36", buildComponents + " kubernetes-next", buildComponents + " stack-1.31",
				buildComponents + " addons",
			},
			tests: []string{"TestPlaybook_ActsOnlyOnItsOwnNodes", "TestPlaybook_ChecksTheNewKubelet"},
			full:  variant{nodes: maxNodes},
		},
		shard("fleet-maintenance", "TestMaintenance_OnThreeNodes"),
		shard("fleet-clients-failure", "TestClients_DuringNodeFailure"),
		shard("fleet-restart", "TestRestart_OnThreeNodes"),
		Shard{
			Name: "fleet-commit-status", setup: []string{buildComponents + " gitea"}, tests: []string{"TestCommitStatus_OnGitea"},
			full: variant{nodes: maxNodes},
		},
		Shard{
			Name: "fleet-upgrade", setup: []string{buildComponents + " kubernetes-1.36"}, tests: []string{"TestUpgrade_IsReversibleUntilFinalized"},
			full: variant{nodes: maxNodes},
		},
	)
}

// robustnessShards play a new seed each day, on one shape of cluster each.
func robustnessShards() []Shard {
	shard := func(name, test string) Shard {
		return Shard{
			Name: "robustness-" + name, tests: []string{test},
			full:  variant{nodes: maxNodes, exclusive: true, args: "-seed=$(date -u +%Y%m%d)"},
			smoke: counts{"pairs": 1},
		}
	}
	return withDefaults(Shard{module: "test", packages: []string{"e2e/robustness"}, tag: "e2efleet", setup: []string{buildComponents, "test/needs.sh robustness"}},
		shard("stacked", "TestRobustness_Stacked"), shard("external", "TestRobustness_External"), shard("single", "TestRobustness_Single"))
}

// kubeadmShards run the real kubeadm against nodes of the previous Kubernetes release.
func kubeadmShards() []Shard {
	return withDefaults(Shard{module: "test", packages: []string{"e2e/kubeadm"}, tag: "e2ekubeadm", setup: []string{buildComponents + " kubernetes-1.36"}},
		Shard{
			Name: "kubeadm-upgrade", tests: []string{"TestKubeadmUpgradesANode", "TestPlainKubeadmUpgrade_WithoutAgent"},
			full: variant{nodes: 4},
		},
		Shard{
			Name: "kubeadm-repair", tests: []string{"TestPlainKubeadmUpgrade_KeepsSettingsFromGit", "TestPlainKubeadmUpgrade_WithRejectedFlags"},
			full: variant{nodes: 4},
		},
		Shard{
			Name: "kubeadm-cluster", tests: []string{"TestPlainKubeadmUpgrade_OnThreeNodes"},
			full: variant{nodes: maxNodes},
		},
		Shard{
			Name: "kubeadm-held", tests: []string{"TestPlainKubeadmUpgrade_OnHeldNodes"},
			full: variant{nodes: maxNodes},
		},
		Shard{
			Name: "kubeadm-recipes", tests: []string{"TestAnUpgradeAndAJoinAsTheyAreWritten"},
			full: variant{nodes: 4},
		},
	)
}

// scaleShards run many agents against a real API server.
func scaleShards() []Shard {
	return withDefaults(Shard{module: "test", packages: []string{"perf/scale"}, tag: "scale", setup: []string{buildComponents}},
		Shard{
			Name:  "scale-push",
			full:  variant{nodes: 1, exclusive: true, args: "-only=push"},
			smoke: counts{"nodes": 10, "groups": 2},
		},
		Shard{
			Name: "scale-faults", tests: []string{"TestAFleetChangesOneNodeAfterTheOther"},
			full: variant{nodes: 1, exclusive: true, args: "-only=faults"},
			// Four groups are the fewest in which two slot holders die, so that one of them is deleted. Its group has two
			// slots both before and after that, so its slot is taken over.
			smoke: counts{"nodes": 20, "groups": 4, "percent": 50},
		},
	)
}
