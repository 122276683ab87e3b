//go:build package

package packages

import (
	"path/filepath"
	"time"

	components "github.com/perch-gitops/perch/test/framework/built"
)

func enablesRenewal(r *rig) {
	const (
		timer       = "perch-renew-certificates.timer"
		certificate = "/etc/kubernetes/pki/front-proxy-client.crt"
	)
	r.wantProperties(timer, map[string]string{"UnitFileState": "disabled"})
	dir, err := components.Components()
	if err == nil {
		err = copyFile(filepath.Join(dir, "kubernetes", "kubeadm"), r.g.At("/usr/local/bin/kubeadm"))
	}
	if err != nil {
		r.Fatal(err)
	}
	r.do("chmod", "755", "/usr/local/bin/kubeadm")
	r.write("/root/kubeadm.yaml", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v1.37.2\ncertificateValidityPeriod: 20s\n", 0o600)
	// The guest's own CA has no key, so kubeadm would take it for an incomplete external CA.
	r.do("rm", "/etc/kubernetes/pki/ca.crt", r.g.KubeletClientCert, r.g.KubeletClientKey)
	for _, phase := range []string{"ca", "front-proxy-ca", "front-proxy-client"} {
		r.do("kubeadm", "init", "phase", "certs", phase, "--config", "/root/kubeadm.yaml")
	}
	expiring := r.do("cat", certificate)

	r.perch(r.setupCommand(), 0, "certificates.restart", "enable and start "+timer)
	r.wantProperties(timer, map[string]string{"ActiveState": "active", "UnitFileState": "enabled"})
	r.until(3*time.Minute, "the timer has renewed the certificate", func() bool { return r.exists("/var/lib/perch/certificate-backup/previous") })
	if r.do("cat", certificate) == expiring {
		r.Error("the certificate has not changed")
	}
	r.perch(r.setupCommand(), 0, "No changes.")

	r.do("apt-get", "purge", "-q", "-y", "perch")
	if links := r.do("find", "/etc/systemd", "-name", timer); links != "" {
		r.Errorf("the purge has left %s", links)
	}
}
