package suites

import "slices"

// maxNodes is the number of real nodes that two cores can run at once. A cluster of three counts as all of them.
const maxNodes = 5

// maxQuickNodes replaces maxNodes at quick size. Those shards run beside the other jobs of .ci/run, and most of them start
// with a rehearsal, which doubles a control plane. With five nodes, rehearsals time out, and their repetitions add more load.
const maxQuickNodes = 3

const buildComponents = "test/framework/components/build.sh"

// Table returns all shards in the order in which they start.
func Table() []Shard {
	return slices.Concat(nodeShards(), kubeletShards(), serverShards(), fleetShards(), robustnessShards(), kubeadmShards(),
		nextShards(), scaleShards(), unitShards(), cpuShards(), mutantShards(), simulatorShards(), fuzzShards(), benchmarkShards())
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
