package suites

// Comparisons returns the measurements that the manual quotes beside those of the shards. They guard no behavior of perch, so
// they are no part of the release check.
func Comparisons() []Shard {
	shard := func(name, test string, setup ...string) Shard {
		return Shard{Name: name, tests: []string{test}, setup: setup, full: variant{nodes: maxNodes, exclusive: true}}
	}
	defaults := Shard{module: "test", packages: []string{"e2e/multinode"}, tag: "e2efleet", setup: []string{buildComponents}}
	return withDefaults(defaults,
		shard("plain-rollout", "TestClients_DuringManualUpgrade"),
		shard("plain-failure", "TestClients_DuringPlainNodeFailure"),
		shard("plain-upgrade", "TestPlaybook_UpgradesWithoutPerch", buildComponents+" kubernetes-1.36", buildComponents+" addons"),
		shard("etcd-change", "TestClients_DuringChangeOfEtcd"),
		shard("readme-path", "TestREADME_CostsOfItsPath"),
		shard("readme-upgrade", "TestPlaybook_UpgradesWithOnlyFastRestarts", buildComponents+" kubernetes-1.36", buildComponents+" addons"),
		shard("probe-pace", "TestPace_OfGoodCommits"),
	)
}
