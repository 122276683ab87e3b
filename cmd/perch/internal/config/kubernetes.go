package config

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// IdentityKubelet is the value of kubernetes.identity that selects the kubelet's credential.
const IdentityKubelet = "kubelet"

// defaultKubeletKubeconfig is the path of the kubelet's kubeconfig on a kubeadm node.
const defaultKubeletKubeconfig = "/etc/kubernetes/kubelet.conf"

// IsEnabled reports whether the agent has an identity in the cluster.
func (k Kubernetes) IsEnabled() bool { return k.Kubeconfig != "" || k.Identity != "" }

func (k Kubernetes) validate(report problemReporter) {
	if k.Kubeconfig != "" {
		if err := secretfile.Validate(k.Kubeconfig); err != nil {
			report("kubernetes.kubeconfig", "%v", err)
		}
	}
	switch {
	case k.Identity != "" && k.Identity != IdentityKubelet:
		report("kubernetes.identity", "must be %q, got %q; to use a separate credential, set only kubernetes.kubeconfig", IdentityKubelet, k.Identity)
	case k.Identity != "" && k.Kubeconfig != "":
		report("kubernetes.kubeconfig", "must not be set together with kubernetes.identity; remove it, or use kubelet.kubeconfig if it is the kubelet's kubeconfig")
	case k.Identity == "" && len(k.Servers) > 0:
		report("kubernetes.servers", "requires kubernetes.identity: %s", IdentityKubelet)
	}
	for i, server := range k.Servers {
		if !isAPIServerURL(server) {
			// The value is not quoted because it may contain a password.
			report(fmt.Sprintf("kubernetes.servers[%d]", i), "must be a URL such as https://192.0.2.10:6443, without credentials or a query")
		}
	}
	for _, message := range validation.IsDNS1123Label(k.Namespace) {
		report("kubernetes.namespace", "%q: %s", k.Namespace, message)
	}
	if k.Coordination != "" {
		report.requireOneOf("kubernetes.coordination", k.Coordination, CoordinationRequired, CoordinationNone)
	}
	if k.Coordination == CoordinationRequired && !k.IsEnabled() {
		report("kubernetes.coordination", "must not be %q unless kubernetes.kubeconfig is set, or kubernetes.identity is %q", k.Coordination, IdentityKubelet)
	}
}

func isAPIServerURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return false
	}
	return u.User == nil && u.RawQuery == "" && u.Fragment == ""
}

// ClientCertificatePath returns the file in which the kubelet rotates its client certificate and key
// (k8s.io/client-go/util/certificate, fileStore).
func (k Kubelet) ClientCertificatePath() string {
	return filepath.Join(k.CertDir, "kubelet-client-current.pem")
}

// RotatedCertificatePath is like ClientCertificatePath, but returns an empty string if rotation is disabled, because the kubelet
// then ignores that file.
func (k Kubelet) RotatedCertificatePath() string {
	if !k.RotatesCertificates {
		return ""
	}
	return k.ClientCertificatePath()
}

// isCertificateRotationEnabled reports whether the kubelet rotates its client certificate.
func isCertificateRotationEnabled(file kubeletConfiguration, flags kubeletFlags) bool {
	value, isSet := flags.values["rotate-certificates"]
	if !isSet {
		return file.RotateCertificates
	}
	// A Boolean flag without a value is true.
	isEnabled, err := strconv.ParseBool(value)
	return isEnabled || err != nil
}
