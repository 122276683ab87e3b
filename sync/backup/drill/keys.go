package drill

import (
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/sync/temppod"
)

// checkKeys fails if the data needs a key whose name is not in the backup, or not among the server's keys.
func checkKeys(d Request, server temppod.Component, keys keyring.Keyring, data *restoredData) error {
	if err := data.keys.Check(d.BackupKeys); err != nil {
		return temppod.NewVerdictError(temppod.Failed, "it has %v, but the encryption configuration in the backup lacks that", err)
	}
	if err := data.keys.Check(keys); err != nil {
		return temppod.NewVerdictError(temppod.Failed, "it has %v, but this node's API server lacks that; to restore it, first add the key "+
			"from the encryption configuration of that time, which a backup contains", err)
	}
	if data.node.Path == "" {
		return temppod.NewVerdictError(temppod.Failed, "it contains no Node below %s", temppod.EtcdPrefix(server.Component))
	}
	return nil
}

// checkCoverage returns an error unless reading the samples has tested every key in use, as the backup has it.
func checkCoverage(d Request, server temppod.Component, keys keyring.Keyring, data *restoredData, samples []keyring.Sample) error {
	if sample, isFound := data.keys.FindUntested(keys, samples); isFound {
		reason := "a drill can test only a key that also encrypts a Secret or a ConfigMap"
		if needsSidecar(server, keys.FindKMSSocket(sample)) {
			reason = "its plugin is a sidecar, which a drill does not run; put the plugin's socket on a hostPath volume"
		}
		return temppod.NewVerdictError(temppod.Inconclusive, "it has %s, which was not tested: %s", sample, reason)
	}
	if sample, isFound := data.keys.FindMismatch(keys, d.BackupKeys); isFound {
		return temppod.NewVerdictError(temppod.Failed, "it has %s, but the encryption configuration in the backup has another secret under that name", sample)
	}
	return nil
}

// needsSidecar reports whether only another container of the server's own Pod could serve a KMS socket, which may be empty. A
// temporary Pod lacks that container, but reaches the real one through the host's files or network.
func needsSidecar(server temppod.Component, socket string) bool {
	pod := server.Manifest.Pod
	if socket == "" || len(pod.Spec.Containers) == 1 {
		return false
	}
	if strings.HasPrefix(socket, "@") { // An abstract socket belongs to a network namespace (unix(7)).
		return !pod.Spec.HostNetwork
	}
	_, err := controlplane.HostFile(pod, server.Container, socket)
	return err != nil
}
