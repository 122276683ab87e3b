package nodecmd

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/certificates"
)

// certificates shows the certificate that has to be renewed first, and unreadable ones.
func (v view) certificates() {
	due, problems := 0, []string{}
	for _, c := range v.Certificates {
		switch {
		case c.Problem != "":
			problems = append(problems, c.File+" of "+c.UsedBy+" is not read: "+c.Problem)
		case v.now.After(c.RenewBy):
			due++
		}
	}
	if len(v.Certificates) > len(problems) {
		v.nextToRenew(v.Certificates[0], due)
	}
	v.Painted("Certificate", strings.Join(problems, "\n"), v.paint.Yellow)
}

// nextToRenew shows when a certificate ends, and how to renew it once that is due.
func (v view) nextToRenew(c certificates.Certificate, due int) {
	what := c.File + " of " + c.UsedBy
	if due == 0 {
		v.Row("Certificate", "the next one ends "+v.at(c.Ends)+": "+what)
		return
	}
	text, colour, remedy := what+" ends "+v.at(c.Ends), v.paint.Yellow, renewal(c)
	if v.now.After(c.Ends) {
		text, colour = what+" ended "+v.at(c.Ends), v.paint.Red
		if remedy == byTool {
			remedy += "; or, if the API server is down: perch hold, move their manifests away for 20 s, perch release"
		}
	}
	if due > 1 {
		text += fmt.Sprintf("; %d in all are due", due)
	}
	v.Painted("Certificate", text+". "+remedy, colour)
}

// byTool is the advice for most certificates.
const byTool = "Renew with the tool that made it, such as kubeadm certs renew all. Then restart the Pods: change an annotation of theirs in the repository"

func renewal(c certificates.Certificate) string {
	switch {
	case c.UsedBy == "kubelet":
		return "The kubelet renews it by itself, and has not: journalctl -u kubelet"
	case c.UsedBy == "perch" && strings.HasPrefix(c.File, "/run/credentials/"):
		return "Make perch a new kubeconfig where LoadCredential= of its unit finds it, as examples/cluster/README.md of its documentation says. Then: systemctl restart perch"
	case c.UsedBy == "perch":
		return "Make perch a new kubeconfig in its place, as examples/cluster/README.md of its documentation says"
	case c.Authority:
		return "kubeadm does not renew authorities: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/"
	}
	return byTool
}
