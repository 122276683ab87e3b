package restore

import (
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/etcd"
)

// checkCertificates names the certificates on this node that are not valid now, such as those of an old backup. Only those of etcd
// are a reason to refuse, because the wait for the members has no limit. The cluster may work without one of the others.
func (r *Runner) checkCertificates(manifests render.Manifests) error {
	k := r.machine.Config.Kubelet
	kubeletFile := k.KubeconfigPath
	if exists(k.ClientCertificatePath()) {
		kubeletFile = k.ClientCertificatePath()
	}
	for _, c := range certificates.Find(manifests, certificates.ExtraFile{UsedBy: "kubelet", File: kubeletFile}) {
		if problem := c.DescribeInvalidity(time.Now()); problem != "" {
			r.Operator.Reportf("Warning: %s; %s.", problem, adviseOnCertificate(c))
		}
	}
	if member, err := etcd.SelectMember(manifests); err == nil {
		for _, c := range certificates.Find(render.Manifests{member}) {
			if problem := c.DescribeInvalidity(time.Now()); problem != "" && isUsedByEtcd(member, c.File) {
				return operator.Refuse("etcd cannot work, because %s; this run has not changed its data; %s, and then run this command again", problem, adviseOnCertificate(c))
			}
		}
	}
	return nil
}

// isUsedByEtcd is false for the files of a sidecar or of etcdctl.
func isUsedByEtcd(member render.Manifest, file string) bool {
	program, _ := controlplane.Find(member.Pod, controlplane.Etcd)
	return slices.ContainsFunc([]string{"cert-file", "trusted-ca-file", "peer-cert-file", "peer-client-cert-file", "peer-trusted-ca-file"}, func(flag string) bool {
		onHost, err := controlplane.HostFile(member.Pod, program.Container, program.Get(flag))
		return err == nil && onHost == file
	})
}

func adviseOnCertificate(c certificates.Certificate) string {
	switch {
	case time.Now().Before(c.NotAfter):
		return "check this node's clock with `timedatectl`"
	case c.IsCA, c.UsedBy == "kubelet":
		return "renew it as \"Restore an old backup\" in docs/disaster.md describes"
	default: // `kubeadm certs renew all` fails on an etcd host, which lacks the other CAs.
		return "renew it with `perch renew-certificates --force`, or with the tool that issued it"
	}
}

// isRenewedKey reports whether a key belongs to a certificate from a CA in the backup. kubeadm replaces the key in a renewal.
func isRenewedKey(path string, contents archive.Contents) bool {
	certificate := strings.TrimSuffix(path, ".key") + ".crt"
	if _, err := tls.LoadX509KeyPair(certificate, path); err != nil {
		return false
	}
	return slices.ContainsFunc(contents.Files, func(file archive.File) bool { return certificates.IsIssuedBy(certificate, file.Data) })
}
