package config

import (
	"cmp"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// problems checks the file without the machine.
func (c AgentConfiguration) problems() strictyaml.Problems {
	var found strictyaml.Problems
	var wrong report = found.Add
	if c.APIVersion != APIVersion {
		wrong("apiVersion", "is %q, must be %q", c.APIVersion, APIVersion)
	}
	if c.Kind != Kind {
		wrong("kind", "is %q, must be %q", c.Kind, Kind)
	}
	c.Source.problems(wrong)
	c.Secrets.problems(wrong)
	wrong.all("webhook.", c.Webhook.Validate())
	wrong.all("metrics.", c.Metrics.Validate())
	wrong.all("notifications", notify.Validate(c.Notifications))
	if name := c.Kubernetes.Kubeconfig; name != "" {
		if err := secretfile.Validate(name); err != nil {
			wrong("kubernetes.kubeconfig", "%v", err)
		}
	}
	for _, message := range validation.IsDNS1123Label(c.Kubernetes.Namespace) {
		wrong("kubernetes.namespace", "%q: %s", c.Kubernetes.Namespace, message)
	}
	if c.Kubernetes.Coordination != "" {
		wrong.unless("kubernetes.coordination", c.Kubernetes.Coordination, CoordinationRequired, CoordinationNone)
	}
	if coordination := c.Kubernetes.Coordination; coordination == CoordinationRequired && c.Kubernetes.Kubeconfig == "" {
		wrong("kubernetes.coordination", "is %q, and there is no kubernetes.kubeconfig to reach the cluster by", coordination)
	}
	wrong.unless("health.mode", c.Health.Mode, HealthFull, HealthNone)
	wrong.unless("etcd.mode", c.Etcd.Mode, HealthFull, HealthNone)
	wrong.unless("drift", c.Drift, DriftRepair, DriftReport)
	if c.Etcd.Keep < 1 {
		wrong("etcd.keep", "is %d, must be 1 at least", c.Etcd.Keep)
	}
	if ip := c.Kubelet.NodeIP; ip != "" && net.ParseIP(ip) == nil {
		wrong("kubelet.nodeIP", "is %q, must be an IP address", ip)
	}
	if api := c.Kubelet.API; api.ClientCertificate == "" && api != (kubelet.APIConfig{}) {
		wrong("kubelet.api.clientCertificate", "is missing: without it the kubelet answers nobody")
	}
	for field, duration := range map[string]time.Duration{"health.deadline": c.Health.Deadline.Duration, "health.soak": c.Health.Soak.Duration} {
		if duration < 0 {
			wrong(field, "is %s, must not be negative", duration)
		}
	}
	for field, path := range map[string]string{"etcd.snapshots": c.Etcd.Snapshots, "etcd.certificateAuthority": c.Etcd.CertificateAuthority,
		"etcd.clientCertificate": c.Etcd.ClientCertificate, "etcd.clientKey": c.Etcd.ClientKey, "state.dir": c.State.Dir, "state.volumes": c.State.Volumes, "socket": c.Socket, "kubelet.staticPodPath": c.Kubelet.StaticPodPath,
		"kubelet.rootDir": c.Kubelet.RootDir, "kubelet.api.clientCertificate": c.Kubelet.API.ClientCertificate,
		"kubelet.api.clientKey": c.Kubelet.API.ClientKey, "kubelet.api.certificateAuthority": c.Kubelet.API.CertificateAuthority} {
		if path != "" && !filepath.IsAbs(path) {
			wrong(field, "is %q, must be an absolute path", path)
		}
	}
	for field, address := range map[string]string{"kubelet.healthz": c.Kubelet.Healthz, "health.apiServer": c.Health.APIServer, "etcd.endpoint": c.Etcd.Endpoint,
		"kubelet.api.url": c.Kubelet.API.URL} {
		if address != "" && !isHTTP(address) {
			wrong(field, "is %q, must be a URL like https://127.0.0.1:6443", address)
		}
	}
	if c.Runtime.Endpoint != "" && !strings.HasPrefix(c.Runtime.Endpoint, "unix:///") {
		wrong("runtime.endpoint", "is %q, must be a unix socket like unix:///run/containerd/containerd.sock", c.Runtime.Endpoint)
	}
	return found
}

// report adds what is wrong with a field.
type report func(field, format string, args ...any)

// all reports what is wrong with a part of the file, whose fields begin like this.
func (wrong report) all(field string, problems strictyaml.Problems) {
	for _, p := range problems {
		wrong(field+p.Field, "%s", p.Message)
	}
}

// unless reports a value that is neither of two.
func (wrong report) unless(field, value, one, other string) {
	if value != one && value != other {
		wrong(field, "is %q, must be %q or %q", value, one, other)
	}
}

func isHTTP(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// unresolved returns the settings that neither the file nor the kubelet has.
func (c AgentConfiguration) unresolved() strictyaml.Problems {
	var found strictyaml.Problems
	if c.Kubelet.StaticPodPath == "" {
		found.Add("kubelet.staticPodPath", "is set neither here nor in %s: this kubelet runs no static Pods", cmp.Or(c.Kubelet.Config, "the kubelet's flags"))
	}
	found.Note("node", c.Node.Validate())
	return found
}
