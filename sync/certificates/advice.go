package certificates

import (
	"path/filepath"
	"time"
)

// ExpiredKubeletAdvice is for a kubelet whose certificate has expired. The kubelet requests its next certificate with the present
// one (k8s.io/kubernetes/pkg/kubelet/certificate/bootstrap, LoadClientConfig), so it cannot recover by itself.
const ExpiredKubeletAdvice = "give the kubelet a new kubeconfig, because it cannot rotate an expired certificate, and no renewal covers it; see " +
	kubeletCertificateURL

const kubeletCertificateURL = "https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/troubleshooting-kubeadm/#kubelet-client-cert"

// rotatedKubeletFile is the only file that the kubelet rotates (CurrentPath in k8s.io/client-go/util/certificate).
const rotatedKubeletFile = "kubelet-client-current.pem"

// unrotatedKubeletAdvice is for a certificate that the kubelet's kubeconfig embeds, or names instead of the rotated one.
const unrotatedKubeletAdvice = "the kubelet needs this certificate to start, but rotates only " + rotatedKubeletFile + "; " +
	"if that file is valid, replace the user's certificate and key in the kubelet's kubeconfig with client-certificate and " +
	"client-key, both set to its full path; otherwise, give the kubelet a new kubeconfig: " + kubeletCertificateURL

// RotationAdvice is for a CA that expires.
const RotationAdvice = "rotate the CA as \"Rotate a CA\" in docs/operations.md describes, because kubeadm does not renew it"

// IsPremature reports whether a certificate is not valid yet, which means that a clock is or was wrong.
func (c Certificate) IsPremature(now time.Time) bool { return now.Before(c.NotBefore) }

// Advise returns what to do about a certificate that is due for renewal, has expired, or is not valid yet.
func (c Certificate) Advise(now time.Time) string {
	if c.IsPremature(now) {
		return "check this node's clock with `timedatectl`; if it is right, a clock that was ahead has issued the certificate, so " + c.adviseOnRenewal(now)
	}
	return c.adviseOnRenewal(now)
}

func (c Certificate) adviseOnRenewal(now time.Time) string {
	switch {
	case c.IsCA: // Even if its file has been replaced, a restart is only one step.
		return RotationAdvice
	case c.NeedsRestart && !c.IsPremature(now):
		return "the file has been replaced since the Pod started; run `perch restart --pod " + c.UsedBy + "`"
	case c.UsedBy == "kubelet" && filepath.Base(c.File) != rotatedKubeletFile:
		return unrotatedKubeletAdvice
	case c.UsedBy == "kubelet" && now.After(c.NotAfter):
		return ExpiredKubeletAdvice
	case c.UsedBy == "kubelet":
		return "find out why the kubelet has not rotated its certificate: `journalctl -u kubelet`"
	case c.UsedBy == "perch":
		return "replace the agent's kubeconfig, or switch to the kubelet's credential"
	}
	return "run `perch renew-certificates --force`, or the tool that issued the certificate, then `perch restart`"
}
