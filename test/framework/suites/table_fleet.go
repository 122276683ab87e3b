package suites

// fleetShards run on three real control plane nodes.
func fleetShards() []Shard {
	const (
		holder   = "TestAFleet/the_holder_of_the_slot_is_deleted"
		disaster = "TestDisasterRecoveryAsItIsWritten"
		recovery = "TestRecovery_OnThreeNodes"
		emptied  = "TestGracefulSettings_OutlastAnEmptiedMember"
		identity = "TestKubeletIdentity_WorksWithoutTheLocalAPIServer"
		statuses = "TestCommitStatus_OnGitea"
		upgrade  = "TestUpgrade_IsReversibleUntilFinalized"

		endpoint  = "TestInUse_KeepsItsEndpoint"
		admission = "TestInUse_KeepsAdmittingPods"
		outage    = "TestInUse_TakesCommitsWithoutItsWebhook"
	)
	shard := func(name, smoke string, tests ...string) Shard {
		return Shard{Name: name, tests: tests, full: variant{nodes: maxNodes}, smoke: variant{nodes: maxNodes, tests: []string{smoke}}}
	}
	inUseShard := func(name, smoke, test string) Shard {
		inUse := shard(name, smoke, test)
		inUse.setup = []string{buildComponents + " addons"}
		return inUse
	}
	hostsShard := func(name, component, smoke string, tests ...string) Shard {
		hosts := shard(name, smoke, tests...)
		hosts.packages = []string{"e2e/hosts"}
		hosts.setup = []string{buildComponents + " " + component}
		return hosts
	}
	return withDefaults(Shard{module: "test", packages: []string{"e2e/multinode"}, tag: "e2efleet", setup: []string{buildComponents}},
		Shard{
			Name: "fleet-rollout", tests: []string{"TestAFleet"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests("TestAFleet", "a_bad_commit_stops_at_the_first_node")},
			quick: &variant{nodes: maxNodes, tests: subtests("TestAFleet", "one_push_upgrades_all")},
		},
		shard("fleet-late-failures", "TestLateFailure_KeepsAControllerManagerThatCanLead",
			"TestLateFailure_KeepsAControllerManagerThatCanLead", "TestLateFailure_StopsTheNextGroup"),
		shard("fleet-rollback", holder+"/changes", "TestAFleet/all_are_told_to_go_back_at_once", holder),
		shard("fleet-outages", "TestAFleet/a_member_of_etcd_is_down", "TestAFleet/a_member_of_etcd_is_down", "TestAFleet/there_is_no_API_server"),
		Shard{
			Name: "fleet-partition", tests: []string{"TestOutage_BlocksNoGoodCommit"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, args: "-short"},
		},
		shard("fleet-restore", disaster+"/a_disk_has_died", disaster),
		shard("fleet-quorum", disaster+"/a_node_is_removed_for_good", disaster+"/quorum_is_lost", disaster+"/a_node_is_removed_for_good"),
		shard("fleet-backup", recovery+"/a_backup_is_restored", recovery),
		shard("fleet-adoption", "TestREADME_AdoptsThreeNodes/adopts_without_a_restart", "TestREADME_AdoptsThreeNodes"),
		inUseShard("fleet-endpoint", endpoint+"/a_wrong_address_is_refused", endpoint),
		inUseShard("fleet-endpoint-runbook", "TestInUse_GetsItsEndpointBack/a_forced_commit_takes_the_address_away", "TestInUse_GetsItsEndpointBack"),
		inUseShard("fleet-admission", admission+"/a_proxy_is_rolled_back", admission),
		inUseShard("fleet-webhook-outage", outage+"/the_backend_is_down", outage),
		hostsShard("fleet-etcd-hosts", "kubectl", "TestExternalEtcd_WithJoinedHosts/a_moved_client_port_is_refused",
			"TestExternalEtcd_WithJoinedHosts", "TestExternalEtcd_ReplacesMachines"),
		hostsShard("fleet-workers", "addons", "TestWorkers_ComeAndGo/a_new_worker_joins_and_gets_the_next_commit", "TestWorkers_ComeAndGo", "TestStatus_ReadsNodesWithAKubeconfig"),
		hostsShard("fleet-production", "", "TestKMS_ChangesItsKey/one_commit_adds_a_plugin", "TestKMS_ChangesItsKey", "TestLargeEtcd_Benchmark"),
		hostsShard("fleet-external-backup", "minio", "TestExternalEtcd_AsAService/a_backup_passes_its_drill",
			"TestExternalEtcd_WithStandaloneHosts", "TestExternalEtcd_AsAService"),
		shard("fleet-repair", "TestRepair_SurvivesOnThreeNodes/the_API_servers_stop", "TestRepair_SurvivesOnThreeNodes", "TestOutage_RollbackKeepsTheQuorum"),
		shard("fleet-verdict", "TestVerdict_OnThreeNodes/a_new_cluster_is_well", "TestVerdict_OnThreeNodes", "TestVerdict_AsksTheCluster"),
		shard("fleet-replace", "TestNodes_ReplacesTheFirstNode/a_running_node_is_not_deleted", "TestNodes_ReplacesTheFirstNode"),
		shard("fleet-emptied-member", emptied+"/a_push_enables_the_settings", emptied),
		shard("fleet-grow", "TestNodes_GrowsFromOneToThree/one_push_adds_both_nodes", "TestNodes_GrowsFromOneToThree"),
		shard("fleet-single", "TestSingleNode_ChangesItsAddress", "TestSingleNode_ChangesItsAddress", "TestSingleNode_RestoresABackupWithARetiredKey"),
		shard("fleet-etcd-data", "TestEtcdData_SurvivesOneLineChanges/dangerous_changes_are_refused", "TestEtcdData_SurvivesOneLineChanges"),
		shard("fleet-keys", "TestKeyRotation_OnThreeNodes/encryption_is_not_enabled_in_one_commit", "TestKeyRotation_OnThreeNodes"),
		shard("fleet-encryption", "TestEncryption_OnThreeNodes/encryption_is_enabled", "TestEncryption_OnThreeNodes"),
		shard("fleet-everyday", "TestEverydayChanges_OnThreeNodes/a_name_is_added_to_the_certificate", "TestEverydayChanges_OnThreeNodes", "TestCARotation_OnThreeNodes"),
		shard("fleet-bootstrap", "TestACrashLeavesNothing",
			"TestAgentsBringTheNodesUp", "TestACrashLeavesNothing", "TestADoomedCluster"),
		shard("fleet-identity", identity+"/the_kubelet_rotates_its_certificate_under_the_running_agent", identity),
		shard("fleet-clients", "TestClients_DuringRollback", "TestClients_DuringRollout", "TestClients_DuringBalancedRollout", "TestClients_DuringRollback"),
		Shard{
			// The nightly workflow omits this shard.
			Name: "fleet-clients-manual", setup: []string{buildComponents + " kubernetes-1.36"},
			tests: []string{"TestClients_DuringManualUpgrade", "TestPace_OfGoodCommits"},
			full:  variant{nodes: maxNodes, exclusive: true},
			smoke: variant{nodes: maxNodes, tests: subtests("TestClients_DuringManualUpgrade", "graceful")},
		},
		Shard{
			Name: "fleet-playbook", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesWithPerch"},
			full:  variant{nodes: maxNodes, exclusive: true},
			smoke: variant{nodes: maxNodes, tests: subtests("TestPlaybook_UpgradesWithPerch", "it_stops_before_kubeadm_installs_kube-proxy")},
		},
		Shard{
			Name: "fleet-playbook-plain", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesWithoutPerch", "TestPlaybook_UpgradesWithoutEmulation"},
			full:  variant{nodes: maxNodes, exclusive: true},
			smoke: variant{nodes: maxNodes, tests: subtests("TestPlaybook_UpgradesWithoutPerch", "prepare")},
		},
		Shard{
			Name: "fleet-playbook-in-use", setup: []string{buildComponents + " kubernetes-1.36", buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesAClusterInUse", "TestRole_DecryptsVaultValuesInTheConfiguration"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, tests: subtests("TestPlaybook_UpgradesAClusterInUse", "it_says_how_to_drain_local_data")},
		},
		shard("fleet-maintenance", "TestMaintenance_OnThreeNodes/all_nodes_ask_at_once_during_a_rollout", "TestMaintenance_OnThreeNodes"),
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

// robustnessShards play a new seed each day, on one shape of cluster each.
func robustnessShards() []Shard {
	shard := func(name, test string) Shard {
		return Shard{
			Name: "robustness-" + name, tests: []string{test},
			full:  variant{nodes: maxNodes, exclusive: true, args: "-seed=$(date -u +%Y%m%d)"},
			smoke: variant{nodes: maxNodes, args: "-play=good-scheduler,power-cut,write,0s,10s,here,0"},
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
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, args: "-short", tests: subtests("TestKubeadmUpgradesANode", "with_a_hold")},
		},
		Shard{
			Name: "kubeadm-repair", tests: []string{"TestPlainKubeadmUpgrade_KeepsSettingsFromGit", "TestPlainKubeadmUpgrade_WithRejectedFlags"},
			full:  variant{nodes: 4},
			smoke: variant{nodes: 1, args: "-short", tests: []string{"TestPlainKubeadmUpgrade_KeepsSettingsFromGit"}},
		},
		Shard{
			Name: "kubeadm-cluster", tests: []string{"TestPlainKubeadmUpgrade_OnThreeNodes"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, args: "-short"},
		},
		Shard{
			Name: "kubeadm-held", tests: []string{"TestPlainKubeadmUpgrade_OnHeldNodes"},
			full:  variant{nodes: maxNodes},
			smoke: variant{nodes: maxNodes, args: "-short"},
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
