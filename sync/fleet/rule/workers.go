package rule

// This file keeps the trouble of a worker from delaying the nodes with etcd or an API server.

// IsWorker reports whether a node has neither etcd nor an API server.
func (n Node) IsWorker() bool { return !n.IsControlPlane && !n.IsEtcdHost }

// isPastWorkerFailure reports whether a block does not apply to the requesting node. A worker blocks every later commit that
// renders the same manifests there. A control-plane node that already runs the failed commit gets nothing of it from a later one.
func (w Request) isPastWorkerFailure(block Block) bool {
	isInherited := block.FailedOnWorker != "" && block.FailedOnWorker != w.Commit
	isRelevant := block.Commit == w.Commit || !block.Replaced // HasRun may have to read the history.
	return isInherited && isRelevant && w.HasRun != nil && w.HasRun(block.FailedOnWorker)
}

// UnlockCommand returns the command that frees the slot of a node.
func UnlockCommand(node string) string { return "perch fleet unlock " + node + " --reason …" }
