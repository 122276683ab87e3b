package suites

import (
	"fmt"
	"slices"
)

// unitShards run the tests that `make test` omits because they need a server or take long. They are the same at every size.
func unitShards() []Shard {
	target := func(name string) Shard {
		all := variant{args: "make test-" + name + " AT_ONCE=1"}
		return Shard{Name: "unit-" + name, kind: script, full: all, smoke: all, quick: &all}
	}
	return []Shard{target("servers"), target("long"), {
		Name: "unit-setup-ssh", module: "test", packages: []string{"integration/scripts"}, tag: "e2e",
		tests: []string{"TestSetup_FailsIfTheServiceLacksTheShellsAccess"}, quick: &variant{},
	}}
}

// cpuShards need no server.
func cpuShards() []Shard {
	const (
		matrix = "TestTheNodeIsAlwaysOnARecordedWayAndGetsToItsEnd"
		soak   = "TestPollsAndCommitsLeaveNothingBehind"
		race   = "CGO_ENABLED=1 go test -race -count=1 -timeout=90m "
	)
	return slices.Concat(
		[]Shard{{
			Name: "race", kind: script,
			full:  variant{args: race + "$(test/concurrent.sh)"},
			smoke: variant{args: race + "./internal/httpserver"},
			// The detector makes a test ten times slower, so this size keeps to the running agent. The pipe runs both commands at
			// once. The simulator has its own clock, so it can make do with the CPU time that the other tests leave.
			quick: &variant{args: race + "./cmd/perch/internal/daemon/... ./internal/httpserver ./sync/fleet ./sync/health ./sync/rollout ./sync/state >&2 |\n" +
				"nice env " + race + "./cmd/perch/internal/simulator -run='TestEveryOrderOfEvents|TestFleet_HoldsBack' -simulate.runs=8 -simulate.incidents=4"},
		}},
		withDefaults(Shard{module: "test", packages: []string{"integration/crash"}, tag: "crash"},
			Shard{
				Name: "crash-upgrades", tests: subtests(matrix, "upgrade", "upgrade,_rolled_back", "upgrade,_damaged_cache"),
				smoke: variant{args: "-every=50", tests: subtests(matrix, "upgrade/killed")},
				quick: &variant{args: "-every=16"},
			},
			Shard{
				Name: "crash-rehearsals", tests: subtests(matrix, "rehearsal_passes", "rehearsal_refuses"),
				smoke: variant{args: "-every=50", tests: subtests(matrix, "rehearsal_refuses/killed")},
				quick: &variant{args: "-every=32"},
			},
			Shard{
				Name: "crash-restores", tests: []string{"TestRestore_SurvivesEveryFault", "TestRestore_ReportsOnlyATrueSuccess", "TestUndo_LeavesAWorkingClusterAlone", "TestUndo_CanBeCanceled"},
				smoke: variant{args: "-every=50", tests: subtests("TestRestore_SurvivesEveryFault", "restore")},
				quick: &variant{args: "-every=20"},
			},
			Shard{
				Name: "crash-other", tests: []string{matrix, "TestAMissingSyncIsFound"},
				smoke: variant{args: "-every=50", tests: subtests(matrix, "heal/power_cut")},
				quick: &variant{args: "-every=16"},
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
				quick: &variant{args: "-applies=1000 -seed=1"},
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
				// The shard unit-servers runs this package with -short, which omits the attacks that exhaust a limit on time or size.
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

// mutantShards divide the mutants by the first letter of their package below sync, so that a new package needs no entry.
func mutantShards() []Shard {
	shard := func(name, full, smoke string) Shard {
		return Shard{Name: name, kind: script, full: variant{args: "make mutants RUN='" + full + "'"}, smoke: variant{args: "make mutants RUN='" + smoke + "'"}}
	}
	return []Shard{
		shard("mutants-1", "^(cmd/|sync/[a-f])", "^sync/fleet/rule IsWorker:"),
		shard("mutants-2", "^sync/[^a-f]", "^sync/rollout needsSlot:"),
	}
}

// simulatorShards explore new seeds at full size: each day has a million, which begin with its date. At quick size they play
// fixed seeds that follow those of unit-long, and every seed that has failed before.
func simulatorShards() []Shard {
	const (
		today = "-simulate.from=$(date -u +%Y%m%d)000000 "
		fixed = "-simulate.failed -simulate.from=101 "
	)
	return withDefaults(Shard{module: ".", packages: []string{"cmd/perch/internal/simulator"}}, Shard{
		Name: "simulate-events", tests: []string{"TestEveryOrderOfEvents"},
		full:  variant{args: today + "-simulate.runs=12500"},
		smoke: variant{args: "-simulate.runs=10"},
		quick: &variant{args: fixed + "-simulate.runs=500"},
	}, Shard{
		Name:  "simulate-scenarios",
		tests: []string{"TestHistory_LengthChangesNoManifest", "TestASeedTellsTheSameStoryEachTime", "TestFleet_MinorUpgrades", "TestFleet_ManualUpgrades"},
		full:  variant{args: "-simulate.histories=20 -simulate.twice=10 -simulate.upgrades=2"},
		smoke: variant{args: "-simulate.histories=1 -simulate.twice=1 -simulate.upgrades=1"},
	}, Shard{
		Name: "simulate-barriers", tests: []string{"TestFleet_KeepsBarriersInGitWorkflows"},
		full:  variant{args: today + "-simulate.workflows=4000"},
		smoke: variant{args: "-simulate.workflows=10"},
		quick: &variant{args: fixed + "-simulate.workflows=10"},
	}, Shard{
		Name: "simulate-incidents", tests: []string{"TestFleet_HoldsBackWhatFailsLater"},
		full:  variant{args: today + "-simulate.incidents=4000"},
		smoke: variant{args: "-simulate.incidents=10"},
		quick: &variant{args: fixed + "-simulate.incidents=40"},
	}, Shard{
		Name: "simulate-clients", tests: []string{"TestFleet_KeepsTheClusterUsable"},
		full:  variant{args: today + "-simulate.failed -simulate.clients=4000"},
		smoke: variant{args: "-simulate.clients=10"},
	}, Shard{
		Name: "simulate-repairs", tests: []string{"TestFleet_KeepsRepairsByHand"},
		full:  variant{args: today + "-simulate.failed -simulate.repairs=4000"},
		smoke: variant{args: "-simulate.repairs=10"},
	}, Shard{
		Name: "simulate-partitions", tests: []string{"TestFleet_SurvivesPartitions", "TestFleet_RevertsACommitThatCutsAMemberOff"},
		full:  variant{args: today + "-simulate.failed -simulate.partitions=2000 -simulate.cutoffs=500"},
		smoke: variant{args: "-simulate.partitions=10 -simulate.cutoffs=6"},
	}, Shard{
		Name: "simulate-workers", tests: []string{"TestFleet_OutlastsItsWorkers"},
		full:  variant{args: today + "-simulate.failed -simulate.workers=2000"},
		smoke: variant{args: "-simulate.workers=10"},
	}, Shard{
		Name: "simulate-late-upgrades", tests: []string{"TestFleet_FindsManualUpgradesLate"},
		full:  variant{args: today + "-simulate.failed -simulate.late=2000"},
		smoke: variant{args: "-simulate.late=10"},
	}, Shard{
		Name: "simulate-maintenance", tests: []string{"TestFleet_MaintainsEtcdBesideChanges"},
		full:  variant{args: today + "-simulate.failed -simulate.maintenance=300"},
		smoke: variant{args: "-simulate.maintenance=10"},
	}, Shard{
		Name: "simulate-reboots", tests: []string{"TestFleet_TakesNodesOutInTurn"},
		full:  variant{args: today + "-simulate.failed -simulate.reboots=4000"},
		smoke: variant{args: "-simulate.reboots=10"},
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
