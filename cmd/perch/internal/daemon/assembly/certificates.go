package assembly

import (
	"context"
	"crypto/x509"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// certificateCheckInterval is how often certificates are read, and so how long an alert may outlast a renewal.
const certificateCheckInterval = 10 * time.Minute

// listCertificates returns the certificates that this node's Pods, its kubelet and perch use. For a Pod that started
// before a renewal, that is the older certificate, unless its API server presents the new one.
func listCertificates(ctx context.Context, c config.AgentConfiguration, pods render.Manifests) []certificates.Certificate {
	handshake := func(manifest render.Manifest, serverName string) []*x509.Certificate {
		return health.ReadServingChain(ctx, manifest, serverName)
	}
	usage := certificates.ReadUsage(c.State.Dir).WithReloads(pods, handshake)
	return usage.ReportLoaded(certificates.Find(pods, listOtherCertificates(c)...))
}

// listOtherCertificates returns the files with the certificates of the kubelet and of perch.
func listOtherCertificates(c config.AgentConfiguration) []certificates.ExtraFile {
	var kubeconfig string
	if secretfile.IsKnownName(c.Kubernetes.Kubeconfig) { // The path of an unreadable file is published.
		kubeconfig, _ = secretfile.ResolvePath(c.Kubernetes.Kubeconfig) // A known name has a path.
	}
	// A kubelet that rotates its certificate still exits at its next start if the one in its kubeconfig has expired
	// (LoadClientConfig in k8s.io/kubernetes/pkg/kubelet/certificate/bootstrap).
	var kubeletKubeconfig string
	isStandalone := c.Kubelet.Kubeconfig != nil && *c.Kubelet.Kubeconfig == ""
	if !isStandalone || c.Kubernetes.Identity == config.IdentityKubelet {
		kubeletKubeconfig = c.Kubelet.KubeconfigPath
	}
	return []certificates.ExtraFile{
		{UsedBy: "kubelet", File: c.Kubelet.ClientCertificatePath()},
		{UsedBy: "kubelet", File: kubeletKubeconfig},
		{UsedBy: "perch", File: kubeconfig},
	}
}

// watchCertificates updates the metrics of the certificate that must be renewed first, until the context is canceled.
// It runs in its own goroutine, so that reading these files never delays a poll.
func watchCertificates(ctx context.Context, c config.AgentConfiguration, m *metrics.Metrics) {
	dir := manifestdir.New(c.Kubelet.StaticPodPath)
	for {
		if scan, err := dir.Scan(); err == nil {
			var first certificates.Certificate
			if all := listCertificates(ctx, c, scan.Pods()); len(all) > 0 {
				first = all[0]
			}
			m.SetCertificate(first)
		}
		if !wait.Sleep(ctx, certificateCheckInterval) {
			return
		}
	}
}
