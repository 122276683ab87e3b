package status

import (
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// ControlPlane summarizes a control-plane node for anyone who can read Nodes. It has times instead of ages, and rounded figures, so
// that it seldom changes on an idle node.
type ControlPlane struct {
	Pods []StaticPod `json:"pods,omitempty"`
	// Etcd is nil unless the agent has seen an etcd member on its node.
	Etcd *EtcdMember `json:"etcd,omitempty"`
	// Certificate is the next one to expire, or nil if the agent has found none.
	Certificate *CertificateExpiry `json:"certificate,omitempty"`

	// IsEtcdHost and Hosts are published separately, because other agents base decisions on them.
	IsEtcdHost bool                `json:"-"`
	Hosts      *controlplane.Hosts `json:"-"`
}

// StaticPod is a Pod in the manifest directory.
type StaticPod struct {
	Name string `json:"name"`
	// Version is the tag of the Pod's main image. It is empty if there is none.
	Version string `json:"version,omitempty"`
	Health  Health `json:"health"`
}

// EtcdMember is the etcd member of a node.
type EtcdMember struct {
	Name string `json:"name,omitempty"`
	// QuotaPercent is the database's share of its quota, rounded up. It is zero if that is unknown.
	QuotaPercent int64 `json:"quotaPercent,omitempty"`
}

// CertificateExpiry tells when a certificate expires.
type CertificateExpiry struct {
	File     string    `json:"file"`
	NotAfter time.Time `json:"notAfter"`
}
