package suites

// nextShards repeat existing tests with the next minor version of Kubernetes, which is newer than the product's libraries.
func nextShards() []Shard {
	const next = buildComponents + " kubernetes-next"
	return withDefaults(Shard{module: "test", setup: []string{next}},
		Shard{
			Name: "next-node", packages: []string{"e2e/singlenode"}, tag: "e2e,next", setup: []string{buildComponents + " minio"},
			tests: []string{"TestUpdatesInPlace", "TestRestore_OneNode", "TestDrift_UnderTheSameUID"},
			full:  variant{nodes: 2},
			smoke: counts{"updates": 1},
		},
		Shard{
			Name: "next-upgrade", packages: []string{"e2e/kubeadm"}, tag: "e2ekubeadm,next",
			tests: []string{"TestAnUpgradeAndAJoinAsTheyAreWritten"},
			full:  variant{nodes: 2},
		},
		Shard{
			Name: "next-playbook", packages: []string{"e2e/multinode"}, tag: "e2efleet,next", setup: []string{buildComponents + " addons"},
			tests: []string{"TestPlaybook_UpgradesWithPerch"},
			full:  variant{nodes: maxNodes, exclusive: true},
		},
	)
}
