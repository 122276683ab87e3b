package status

import (
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// ControlPlane summarizes a control-plane node for anyone who can read Nodes. It has times instead of ages, and rounded figures, so
// that it seldom changes on an idle node.
type ControlPlane struct {
	Pods []StaticPod `json:"pods,omitempty"`
	// Components lists the control-plane programs in all of the node's Pods.
	Components []string `json:"components,omitempty"`
	// Etcd is nil unless the agent has seen an etcd member on its node.
	Etcd *EtcdMember `json:"etcd,omitempty"`
	// Certificate is the next one to expire, or nil if the agent has found none.
	Certificate *CertificateExpiry `json:"certificate,omitempty"`
	// Leases lists the Leases with which the node's controller manager and scheduler elect their leaders.
	Leases []Lease `json:"leases,omitempty"`
	// BackupDue is when the next backup is scheduled. It is zero without a schedule, and before the first backup.
	BackupDue time.Time `json:"backupDue,omitzero"`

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

// NewStaticPod describes the Pod of a manifest.
func NewStaticPod(manifest render.Manifest, health Health) StaticPod {
	pod := StaticPod{Name: manifest.Name, Health: health}
	if components := controlplane.Detect(manifest.Pod); len(components) > 0 {
		pod.Version = controlplane.ImageTag(components[0].Container.Image)
	} else if containers := manifest.Pod.Spec.Containers; len(containers) > 0 {
		pod.Version = controlplane.ImageTag(containers[0].Image)
	}
	return pod
}

// Lease names the Lease of a component's leader election.
type Lease struct {
	Component string `json:"component"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// StepSoaking is the step of a node whose new Pods are healthy. The next node in the queue reads it, and rehearses meanwhile.
const StepSoaking = "soaking"

// Activity is a step of a change. It never quotes an error, because anyone who can read Nodes sees it.
type Activity struct {
	Step string `json:"step"`
	// Pods lists the Pods that the step has observed.
	Pods []StaticPod `json:"pods,omitempty"`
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
