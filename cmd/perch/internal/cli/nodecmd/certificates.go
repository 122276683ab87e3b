package nodecmd

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/certificates"
)

// defaultRenewalAdvice explains how to renew a certificate that needs no special handling.
const defaultRenewalAdvice = "Renew it with the tool that issued it, for example kubeadm certs renew all. Then run perch restart"

// printCertificates prints the certificate that is due for renewal first, the CAs that expire soon, and any certificates that could not be read.
func (v statusView) printCertificates() {
	due := 0
	var problems, notes []string
	for _, c := range v.Certificates {
		switch {
		case c.Problem != "":
			problems = append(problems, "failed to read "+describeCertificate(c)+": "+c.Problem)
		case v.now.After(c.RenewBy):
			due++
		case c.NeedsRotationSoon(v.now):
			notes = append(notes, "the CA "+describeCertificate(c)+" expires "+v.formatTime(c.NotAfter)+"; "+certificates.RotationAdvice)
		}
	}
	if len(v.Certificates) > len(problems) {
		v.printNextRenewal(v.Certificates[0], due)
	}
	v.PrintField("Certificate", strings.Join(notes, "\n"))
	v.PrintColoredField("Certificate", strings.Join(problems, "\n"), v.colors.Yellow)
}

// printNextRenewal prints when c expires. If any certificates are due, it also explains how to renew c.
func (v statusView) printNextRenewal(c certificates.Certificate, due int) {
	name := describeCertificate(c)
	if due == 0 {
		v.PrintField("Certificate", "next expiry is "+v.formatTime(c.NotAfter)+": "+name)
		return
	}
	text := name + " expires " + v.formatTime(c.NotAfter)
	color := v.colors.Yellow
	advice := suggestRenewal(c)
	if v.now.After(c.NotAfter) {
		text = name + " expired " + v.formatTime(c.NotAfter)
		color = v.colors.Red
		if advice == defaultRenewalAdvice || c.NeedsRestart {
			advice += ". If the API server is down, add --alone"
		} else if c.UsedBy == "kubelet" {
			advice = "To recover, " + certificates.ExpiredKubeletAdvice
		}
	}
	if due > 1 {
		text += fmt.Sprintf("; %d certificates are due for renewal", due)
	}
	v.PrintColoredField("Certificate", text+". "+advice, color)
}

func describeCertificate(c certificates.Certificate) string {
	return c.File + " (used by " + c.UsedBy + ")"
}

// suggestRenewal returns advice on how to renew c.
func suggestRenewal(c certificates.Certificate) string {
	switch {
	case c.NeedsRestart && !c.IsCA:
		return "The file has been replaced since the Pod started; run perch restart --pod " + c.UsedBy
	case c.UsedBy == "kubelet":
		return "The kubelet should have rotated it automatically; check journalctl -u kubelet"
	case c.UsedBy == "perch" && strings.HasPrefix(c.File, "/run/credentials/"):
		return "Replace the kubeconfig that LoadCredential= in the perch unit refers to (see examples/cluster/README.md in the perch documentation), then run systemctl restart perch"
	case c.UsedBy == "perch":
		return "Replace the kubeconfig (see examples/cluster/README.md in the perch documentation)"
	case c.IsCA:
		return "kubeadm does not renew CA certificates; see https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/"
	}
	return defaultRenewalAdvice
}
