package drill

import (
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/temppod"
)

// CheckSnapshot makes those checks of a drill that need no temporary Pod. Its error has the verdict Failed if the database at
// path needs an encryption key that this node lacks. It passes each object to visit, with its path below the API server's
// prefix. Without an API server on this node, it assumes the default prefix, and checks no key.
func (r *Runner) CheckSnapshot(d Request, path string, visit func(path string, value []byte)) error {
	server, hasServer := temppod.FindComponent(slices.Concat(d.Installed, d.StandIns), controlplane.APIServer)
	prefix := temppod.EtcdPrefix(server.Component)
	var inventory keyring.Inventory
	err := etcd.VisitSnapshot(path, prefix, func(key string, value []byte) {
		inventory.Add(strings.TrimPrefix(key, prefix), value)
		visit(strings.TrimPrefix(key, prefix), value)
	})
	if err != nil || !hasServer {
		return err
	}
	return checkNodeKeys(r.readKeys(server), &inventory)
}

func (r *Runner) readKeys(server temppod.Component) keyring.Keyring {
	return keyring.Read(server.Settings, func(file string) ([]byte, error) {
		return r.RealVolumes.ReadMountedFile(server.Manifest, server.Container, file)
	})
}

func checkNodeKeys(keys keyring.Keyring, inventory *keyring.Inventory) error {
	if err := inventory.Check(keys); err != nil {
		return temppod.NewVerdictError(temppod.Failed, "it has %v, but this node's API server lacks that; to restore it, first add the key "+
			"from the encryption configuration of that time, which a backup contains", err)
	}
	return nil
}

// checkKeys fails if the data needs a key whose name is not in the backup, or not among the server's keys.
func checkKeys(d Request, server temppod.Component, keys keyring.Keyring, data *restoredData) error {
	if err := data.keys.Check(d.BackupKeys); err != nil {
		return temppod.NewVerdictError(temppod.Failed, "it has %v, but the encryption configuration in the backup lacks that", err)
	}
	if err := checkNodeKeys(keys, &data.keys); err != nil {
		return err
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
