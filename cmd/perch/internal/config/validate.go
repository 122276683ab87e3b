package config

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// validate runs the checks that do not depend on this machine.
func (c AgentConfiguration) validate() strictyaml.Problems {
	var problems strictyaml.Problems
	var report problemReporter = problems.Add
	if c.APIVersion != APIVersion {
		report("apiVersion", "must be %q, got %q", APIVersion, c.APIVersion)
	}
	if c.Kind != Kind {
		report("kind", "must be %q, got %q", Kind, c.Kind)
	}
	c.Source.validate(report)
	c.Secrets.validate(report)
	varsProblems, _ := errors.AsType[strictyaml.Problems](c.Node.Vars.Validate())
	report.addAll("node.", varsProblems)
	report.addAll("webhook.", c.Webhook.Validate())
	report.addAll("metrics.", c.Metrics.Validate())
	report.addAll("notifications", notify.Validate(c.Notifications))
	c.validateCommitStatuses(report)
	c.Kubernetes.validate(report)
	c.validateBackup(report)
	report.requireOneOf("health.mode", c.Health.Mode, HealthFull, HealthNone)
	report.requireOneOf("etcd.mode", c.Etcd.Mode, HealthFull, HealthNone)
	report.requireOneOf("drift", c.Drift, DriftRepair, DriftReport)
	if c.Etcd.Keep < 1 {
		report("etcd.keep", "must be at least 1, got %d", c.Etcd.Keep)
	}
	if _, err := reference.ParseNormalizedNamed(c.Etcd.Image); c.Etcd.Image != "" && err != nil {
		report("etcd.image", "must be the name of an image, got %q: %v", c.Etcd.Image, err)
	}
	if ip := c.Kubelet.NodeIP; ip != "" && net.ParseIP(ip) == nil {
		report("kubelet.nodeIP", "must be an IP address, got %q", ip)
	}
	if api := c.Kubelet.API; api.ClientCertificate == "" && api != (kubelet.APIConfig{}) {
		report("kubelet.api.clientCertificate", "is required: the kubelet rejects unauthenticated requests")
	}
	durations := map[string]time.Duration{
		"health.deadline": c.Health.Deadline.Duration,
		"health.soak":     c.Health.Soak.Duration,
	}
	for field, duration := range durations {
		if duration < 0 {
			report(field, "must not be negative, got %s", duration)
		}
	}
	paths := map[string]string{
		"etcd.etcdutl":          c.Etcd.Etcdutl,
		"etcd.snapshots":        c.Etcd.Snapshots,
		"state.dir":             c.State.Dir,
		"state.volumes":         c.State.Volumes,
		"socket":                c.Socket,
		"kubelet.staticPodPath": c.Kubelet.StaticPodPath,
		"kubelet.rootDir":       c.Kubelet.RootDir,
	}
	for field, path := range paths {
		if path != "" && !filepath.IsAbs(path) {
			report(field, "must be an absolute path, got %q", path)
		}
	}
	credentials := map[string]string{
		"etcd.certificateAuthority":        c.Etcd.CertificateAuthority,
		"etcd.clientCertificate":           c.Etcd.ClientCertificate,
		"etcd.clientKey":                   c.Etcd.ClientKey,
		"kubelet.kubeconfig":               c.Kubelet.KubeconfigPath,
		"kubelet.api.clientCertificate":    c.Kubelet.API.ClientCertificate,
		"kubelet.api.clientKey":            c.Kubelet.API.ClientKey,
		"kubelet.api.certificateAuthority": c.Kubelet.API.CertificateAuthority,
	}
	for field, path := range credentials {
		if path != "" && !filepath.IsAbs(path) {
			report(field, "must be an absolute path") // The value may be the credential itself.
		}
	}
	if dir := c.State.StatusDir; dir != StatusDirNone && !filepath.IsAbs(dir) {
		report("state.statusDir", "must be an absolute path or %q, got %q", StatusDirNone, dir)
	}
	urls := map[string]string{
		"kubelet.healthz":  c.Kubelet.Healthz,
		"health.apiServer": c.Health.APIServer,
		"etcd.endpoint":    c.Etcd.Endpoint,
		"kubelet.api.url":  c.Kubelet.API.URL,
	}
	for field, address := range urls {
		if address != "" && !isHTTPURL(address) {
			report(field, "must be a URL such as https://127.0.0.1:6443, got %q", address)
		}
	}
	if c.Runtime.Endpoint != "" && !strings.HasPrefix(c.Runtime.Endpoint, "unix:///") {
		report("runtime.endpoint", "must be a Unix socket such as unix:///run/containerd/containerd.sock, got %q", c.Runtime.Endpoint)
	}
	return problems
}

// problemReporter records a validation problem for a field.
type problemReporter func(field, format string, args ...any)

// addAll records the problems of a nested section, prepending prefix to their field paths.
func (report problemReporter) addAll(prefix string, problems strictyaml.Problems) {
	for _, p := range problems {
		report(prefix+p.Field, "%s", p.Message)
	}
}

// requireOneOf records a problem unless value equals first or second.
func (report problemReporter) requireOneOf(field, value, first, second string) {
	if value != first && value != second {
		report(field, "must be %q or %q, got %q", first, second, value)
	}
}

func isHTTPURL(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// validateResolved checks the settings that may come from either the agent configuration or the kubelet.
func (c AgentConfiguration) validateResolved(hasReadKubeletConfig bool) strictyaml.Problems {
	var problems strictyaml.Problems
	// A file that could not be read may well set the path.
	if c.Kubelet.StaticPodPath == "" && hasReadKubeletConfig {
		problems.Add("kubelet.staticPodPath", "is not set in the agent configuration or in %s, so the kubelet runs no static Pods",
			cmp.Or(c.Kubelet.Config, "the kubelet's flags"))
	}
	problems.AddError("node", nodeselect.Node{Name: c.Node.Name, Labels: c.Node.Labels}.Validate())
	return problems
}
