package assembly

import (
	"context"
	"path/filepath"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// certificatesOf returns the certificates that this node's Pods, its kubelet and perch need.
func certificatesOf(c config.AgentConfiguration, pods render.Manifests) []certificates.Certificate {
	own, _ := secretfile.Locate(c.Kubernetes.Kubeconfig) // an error: there is none
	return certificates.Of(pods,
		certificates.Use{By: "kubelet", File: filepath.Join(c.Kubelet.RootDir, "pki", "kubelet-client-current.pem")}, // where it renews it by itself
		certificates.Use{By: "perch", File: own})
}

// certificateInterval is how long an alert may outlast the renewal.
const certificateInterval = 10 * time.Minute

// watchCertificates sets the metric of the certificate that has to be renewed first, until the context ends. It has a goroutine of its own,
// so that no poll waits for these files.
func watchCertificates(ctx context.Context, c config.AgentConfiguration, m *metrics.Metrics) {
	folder := manifestdir.New(c.Kubelet.StaticPodPath)
	for {
		if scan, err := folder.Scan(); err == nil {
			m.Certificate(append(certificatesOf(c, scan.Pods()), certificates.Certificate{})[0])
		}
		if !wait.For(ctx, certificateInterval) {
			return
		}
	}
}
