package state

import (
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

const (
	upgradeRepairsFile = "upgrade-repairs.json"
	kubeadmLagFile     = "kubeadm.json"
)

// UpgradeRepair describes how perch last replaced a manifest that another tool had written.
type UpgradeRepair struct {
	Time time.Time `json:"time"`
	// Original is the tool's manifest.
	Original string `json:"original"`
	// Digest and Attempt are the stamp of its replacement.
	Digest  string `json:"digest"`
	Attempt int    `json:"attempt"`
	// IsWritten is false until the replacement is in place.
	IsWritten bool `json:"written,omitempty"`
	// HasCrashed is true if the Pod has crashed with the replacement, which is then not written again.
	HasCrashed bool `json:"crashed,omitempty"`
	// HasWorked is true if the Pod has run steadily with the replacement, which is then never undone.
	HasWorked bool `json:"worked,omitempty"`
}

// UpgradeRepairs holds the last repair of each manifest, keyed by file name.
type UpgradeRepairs map[string]UpgradeRepair

// ReadUpgradeRepairs returns the recorded repairs. The result is never nil.
func ReadUpgradeRepairs(dir string) UpgradeRepairs {
	var repairs UpgradeRepairs
	if readJSON(filepath.Join(dir, upgradeRepairsFile), &repairs) != nil || repairs == nil {
		return UpgradeRepairs{}
	}
	return repairs
}

// SaveUpgradeRepairs records the repairs without fsync, which could delay a repair by seconds on a busy disk.
func SaveUpgradeRepairs(dir string, repairs UpgradeRepairs) error {
	return durable.WriteJSONNoSync(filepath.Join(dir, upgradeRepairsFile), repairs)
}

// KubeadmLag records that kubeadm's configuration names an older minor version than the API server presents.
type KubeadmLag struct {
	// Recorded is the kubernetesVersion in the kubeadm-config ConfigMap.
	Recorded string    `json:"recorded"`
	Since    time.Time `json:"since"`
}

// ReadKubeadmLag returns the recorded lag, or the zero value.
func ReadKubeadmLag(dir string) KubeadmLag {
	return durable.ReadJSONOrZero[KubeadmLag](filepath.Join(dir, kubeadmLagFile))
}

// SaveKubeadmLag records a lag, or that there is none if it is the zero value. The file is advisory.
func SaveKubeadmLag(dir string, lag KubeadmLag) error {
	path := filepath.Join(dir, kubeadmLagFile)
	if lag == (KubeadmLag{}) {
		return durable.Remove(path)
	}
	return durable.WriteJSONNoSync(path, lag)
}
