package nodecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/status"
)

// ending is a certificate of kubeadm that ends at this time after golden.Now.
func ending(file, usedBy string, in time.Duration) certificates.Certificate {
	return certificates.Certificate{File: file, UsedBy: usedBy, NotAfter: golden.Now.Add(in), RenewBy: golden.Now.Add(in - 30*24*time.Hour)}
}

func TestTheScreenSaysWhenACertificateEnds(t *testing.T) {
	const day = 24 * time.Hour
	apiServer := func(in time.Duration) certificates.Certificate {
		return ending("/pki/apiserver.crt", "kube-system/kube-apiserver", in)
	}
	authority := ending("/pki/ca.crt", "kube-system/kube-apiserver", 29*day)
	authority.IsCA = true
	announced := ending("/pki/ca.crt", "kube-system/etcd", 300*day)
	announced.RotateFrom = golden.Now.Add(-day)
	renewed := apiServer(19 * day)
	renewed.NeedsRestart = true
	for name, tt := range map[string]struct {
		all   []certificates.Certificate
		wants string
	}{
		"none": {nil, ""},
		"good": {[]certificates.Certificate{apiServer(200 * day), apiServer(300 * day)},
			"Certificate: next expiry is 2026-09-17T03:00:00Z (in 200d): /pki/apiserver.crt (used by kube-system/kube-apiserver)\n"},
		"one that cannot be read": {[]certificates.Certificate{apiServer(200 * day), {File: "/pki/peer.crt", UsedBy: "kube-system/etcd", Problem: "it holds no certificate"}},
			"Certificate: next expiry is 2026-09-17T03:00:00Z (in 200d): /pki/apiserver.crt (used by kube-system/kube-apiserver)\n" +
				"Certificate: failed to read /pki/peer.crt (used by kube-system/etcd): it holds no certificate\n"},
		"due": {[]certificates.Certificate{apiServer(19 * day)},
			"Certificate: /pki/apiserver.crt (used by kube-system/kube-apiserver) expires 2026-03-20T03:00:00Z (in 19d). " + defaultRenewalAdvice + "\n"},
		"several, of which one has ended": {[]certificates.Certificate{apiServer(-time.Hour), authority},
			"Certificate: /pki/apiserver.crt (used by kube-system/kube-apiserver) expired 2026-03-01T02:00:00Z (60m ago); 2 certificates are due for renewal. " + defaultRenewalAdvice +
				". If the API server is down, add --alone\n"},
		"a renewed one that a Pod has not loaded": {[]certificates.Certificate{renewed},
			"Certificate: /pki/apiserver.crt (used by kube-system/kube-apiserver) expires 2026-03-20T03:00:00Z (in 19d). " +
				"The file has been replaced since the Pod started; run perch restart --pod kube-system/kube-apiserver\n"},
		"the kubelet's": {[]certificates.Certificate{ending("/kubelet.pem", "kubelet", 10*day)},
			"Certificate: /kubelet.pem (used by kubelet) expires 2026-03-11T03:00:00Z (in 10d). The kubelet should have rotated it automatically; check journalctl -u kubelet\n"},
		"perch's, of systemd": {[]certificates.Certificate{ending("/run/credentials/perch.service/kubeconfig", "perch", 10*day)},
			"Certificate: /run/credentials/perch.service/kubeconfig (used by perch) expires 2026-03-11T03:00:00Z (in 10d). Replace the kubeconfig that LoadCredential= in the perch unit refers to " +
				"(see examples/cluster/README.md in the perch documentation), then run systemctl restart perch\n"},
		"a CA in its last year": {[]certificates.Certificate{apiServer(200 * day), announced},
			"Certificate: next expiry is 2026-09-17T03:00:00Z (in 200d): /pki/apiserver.crt (used by kube-system/kube-apiserver)\n" +
				"Certificate: the CA /pki/ca.crt (used by kube-system/etcd) expires 2026-12-26T03:00:00Z (in 300d); " + certificates.RotationAdvice + "\n"},
		"an authority": {[]certificates.Certificate{authority},
			"Certificate: /pki/ca.crt (used by kube-system/kube-apiserver) expires 2026-03-30T03:00:00Z (in 29d). kubeadm does not renew CA certificates; see https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			statusView{Node: status.Node{Certificates: tt.all}, FieldWriter: terminal.NewFieldWriter(&out, 0, ""), now: golden.Now, colors: terminal.NewColorizer(&out)}.printCertificates()
			if out.String() != tt.wants {
				t.Errorf("got  %s\nwant %s", out.String(), tt.wants)
			}
		})
	}
}
