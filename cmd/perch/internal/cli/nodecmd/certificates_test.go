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

// ending is a certificate of kubeadm that ends at this time after golden.Moment.
func ending(file, usedBy string, in time.Duration) certificates.Certificate {
	return certificates.Certificate{File: file, UsedBy: usedBy, Ends: golden.Moment.Add(in), RenewBy: golden.Moment.Add(in - 30*24*time.Hour)}
}

func TestTheScreenSaysWhenACertificateEnds(t *testing.T) {
	const day = 24 * time.Hour
	apiServer := func(in time.Duration) certificates.Certificate {
		return ending("/pki/apiserver.crt", "kube-system/kube-apiserver", in)
	}
	authority := ending("/pki/ca.crt", "kube-system/kube-apiserver", 29*day)
	authority.Authority = true
	for name, tt := range map[string]struct {
		all   []certificates.Certificate
		wants string
	}{
		"none": {nil, ""},
		"good": {[]certificates.Certificate{apiServer(200 * day), apiServer(300 * day)},
			"Certificate: the next one ends 2026-09-17T03:00:00Z (in 200d): /pki/apiserver.crt of kube-system/kube-apiserver\n"},
		"one that cannot be read": {[]certificates.Certificate{apiServer(200 * day), {File: "/pki/peer.crt", UsedBy: "kube-system/etcd", Problem: "it holds no certificate"}},
			"Certificate: the next one ends 2026-09-17T03:00:00Z (in 200d): /pki/apiserver.crt of kube-system/kube-apiserver\n" +
				"Certificate: /pki/peer.crt of kube-system/etcd is not read: it holds no certificate\n"},
		"due": {[]certificates.Certificate{apiServer(19 * day)},
			"Certificate: /pki/apiserver.crt of kube-system/kube-apiserver ends 2026-03-20T03:00:00Z (in 19d). " + byTool + "\n"},
		"several, of which one has ended": {[]certificates.Certificate{apiServer(-time.Hour), authority},
			"Certificate: /pki/apiserver.crt of kube-system/kube-apiserver ended 2026-03-01T02:00:00Z (60m ago); 2 in all are due. " + byTool +
				"; or, if the API server is down: perch hold, move their manifests away for 20 s, perch release\n"},
		"the kubelet's": {[]certificates.Certificate{ending("/kubelet.pem", "kubelet", 10*day)},
			"Certificate: /kubelet.pem of kubelet ends 2026-03-11T03:00:00Z (in 10d). The kubelet renews it by itself, and has not: journalctl -u kubelet\n"},
		"perch's, of systemd": {[]certificates.Certificate{ending("/run/credentials/perch.service/kubeconfig", "perch", 10*day)},
			"Certificate: /run/credentials/perch.service/kubeconfig of perch ends 2026-03-11T03:00:00Z (in 10d). Make perch a new kubeconfig where LoadCredential= of its unit finds it, " +
				"as examples/cluster/README.md of its documentation says. Then: systemctl restart perch\n"},
		"an authority": {[]certificates.Certificate{authority},
			"Certificate: /pki/ca.crt of kube-system/kube-apiserver ends 2026-03-30T03:00:00Z (in 29d). kubeadm does not renew authorities: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			view{Node: status.Node{Certificates: tt.all}, Sheet: terminal.NewSheet(&out, 0, ""), now: golden.Moment, paint: terminal.NewPaint(&out)}.certificates()
			if out.String() != tt.wants {
				t.Errorf("got  %s\nwant %s", out.String(), tt.wants)
			}
		})
	}
}
