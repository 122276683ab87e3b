package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/certificates"
)

// identifyCluster returns the identifier of the cluster's CA. Without a CA, it derives one from the ID of the etcd cluster.
func (m *Manager) identifyCluster(installed render.Manifests, etcdClusterID string) string {
	if ids := m.ListClusterIDs(installed); len(ids) > 0 {
		return ids[0]
	}
	return hashBytes([]byte(etcdClusterID))
}

// ListClusterIDs returns the identifiers of the CAs in a node's manifests, starting with those that the API server trusts.
func (m *Manager) ListClusterIDs(installed render.Manifests) (ids []string) {
	for _, file := range []string{
		findHostFile(installed, controlplane.APIServer, "client-ca-file"),
		findHostFile(installed, controlplane.Etcd, "trusted-ca-file"),
		findHostFile(installed, controlplane.ControllerManager, "root-ca-file"),
	} {
		bundle, _ := (&fileSet{locate: m.locateFile}).read(file) // An unreadable file names no CA.
		ids = append(ids, IdentifyCAs(bundle.Data)...)
	}
	return ids
}

// IdentifyCAs returns the hash of the public key of each PEM certificate in data. Such a hash outlasts both a renewal of the
// certificate and a restore.
func IdentifyCAs(data []byte) (ids []string) {
	for _, certificate := range certificates.ParseValid(data) {
		ids = append(ids, hashBytes(certificate.RawSubjectPublicKeyInfo))
	}
	return ids
}

func hashBytes(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// ListEtcdCAs returns the identifiers of the CAs with which the API server in a backup verifies its etcd.
func ListEtcdCAs(contents archive.Contents) []string {
	var manifests render.Manifests
	for _, file := range contents.Files {
		if filepath.Dir(file.Path) != contents.Description.ManifestDir {
			continue
		}
		if manifest, err := render.Parse(filepath.Base(file.Path), file.Data); err == nil {
			manifests = append(manifests, manifest)
		}
	}
	bundle, _ := contents.FindFile(findHostFile(manifests, controlplane.APIServer, "etcd-cafile")) // A missing file names no CA.
	return IdentifyCAs(bundle.Data)
}
