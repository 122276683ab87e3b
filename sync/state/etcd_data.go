package state

import (
	"path/filepath"

	"github.com/perch-gitops/perch/internal/durable"
)

const etcdDataFile = "etcd-data.json"

// DataPosition identifies the data of an etcd cluster at one point in time.
type DataPosition struct {
	// ClusterID is in hexadecimal, as etcdctl prints it.
	ClusterID string `json:"clusterID"`
	Revision  int64  `json:"revision"`
}

// DataLoss means that etcd's revision has fallen, or its cluster has changed, without a restore by perch.
type DataLoss struct {
	Reason string `json:"reason"`
	// Before is the last position of the data that is lost.
	Before DataPosition `json:"before"`
}

// EtcdData is what the agent needs to notice that etcd has lost its data. Unlike EtcdObservation, it survives a power failure
// and a time without a member. Its position lags behind, so that an idle agent seldom writes to etcd's disk.
type EtcdData struct {
	Position DataPosition `json:"position"`
	// Loss stays until the data is back, perch has restored etcd, or an operator has dismissed it.
	Loss *DataLoss `json:"loss,omitempty"`
}

// ReadEtcdData returns the record, which is zero if the agent has never seen a working etcd.
func ReadEtcdData(dir string) EtcdData {
	return durable.ReadJSONOrZero[EtcdData](filepath.Join(dir, etcdDataFile))
}

// UpdateEtcdData changes the record durably.
func UpdateEtcdData(dir string, update func(EtcdData) EtcdData) error {
	return writeLocked(dir, etcdDataFile, "record the position of etcd's data", func() any { return update(ReadEtcdData(dir)) })
}

// DismissDataLoss accepts etcd's present data. It returns the loss that was recorded, or nil.
func DismissDataLoss(dir string) (*DataLoss, error) {
	loss := ReadEtcdData(dir).Loss
	if loss == nil {
		return nil, nil //nolint:nilnil // There is nothing to dismiss.
	}
	if err := UpdateEtcdData(dir, func(data EtcdData) EtcdData { return EtcdData{Position: data.Position} }); err != nil {
		return nil, err
	}
	// Without a running agent, the status would keep the loss.
	observation := ReadEtcdObservation(dir)
	if observation == nil {
		return loss, nil
	}
	observation.Loss = ""
	return loss, SaveEtcdObservation(dir, observation)
}
