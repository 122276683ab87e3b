package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
)

// controlPlaneLabel is the label that kubeadm gives to control plane nodes.
const controlPlaneLabel = "node-role.kubernetes.io/control-plane"

// newBootstrapSetting returns the setting that determines whether the agent may create an etcd cluster. It is
// written even if it is false, because release 0.11.0, to which a node may go back, defaults to true.
func newBootstrapSetting(isAllowed bool) setting { return newSetting("etcd.allowBootstrap", isAllowed) }

// buildConfig returns the existing configuration with the values of the flags and the detected settings.
func (r *runner) buildConfig(ctx context.Context) (*document, error) {
	d, err := r.file.parse()
	if err != nil {
		return nil, err
	}
	for _, s := range []setting{newSetting("apiVersion", config.APIVersion), newSetting("kind", config.Kind)} {
		if d.get(s.path...) == nil {
			err = errors.Join(err, r.applySettings(d, s))
		}
	}
	isNew := d.get("source", "url") == nil || d.get("source", "url") == ""
	if err := errors.Join(err, r.applyFlags(d, r.unit)); err != nil {
		return nil, err
	}
	if url := d.get("source", "url"); url == nil || url == "" {
		return nil, fmt.Errorf("--url is required, because %s does not specify a repository", r.ConfigPath)
	}
	// The flag applies to one run, so that a configuration that was copied from the first node cannot pass it on.
	if err := r.applySettings(d, newBootstrapSetting(r.BootstrapEtcd)); err != nil {
		return nil, err
	}
	// The configuration may be invalid until the detected settings are added, so it is validated afterward.
	c, _ := config.Parse(r.ConfigPath, d.bytes())
	r.needsAgeKey = needsAgeKey(c)
	settings := append(r.detectSettings(c), r.detectRenewal(d)...)
	image := detectEtcdImage(ctx, c)
	settings = append(settings, image...)
	r.noteExternalEtcd(c, isNew)
	// A node that lacks the image was set up by a release that took no backups of an external etcd.
	if (isNew || image != nil) && d.get("backup") == nil {
		settings = append(settings, detectBackups(c)...)
	}
	return d, r.applySettings(d, settings...)
}

// detectBackups returns the settings that enable local backups on a node with etcd or an API server.
func detectBackups(c config.AgentConfiguration) []setting {
	scan, err := manifestdir.New(c.Kubelet.StaticPodPath).Scan()
	if err != nil || c.NewEtcd(etcd.Config{}) == nil {
		return nil
	}
	if _, err := etcd.SelectMember(scan.Pods()); err != nil && !errors.Is(err, etcd.ErrExternal) {
		return nil
	}
	return []setting{newSetting("backup.schedule", backup.RecommendedSchedule)}
}

func (r *runner) applySettings(d *document, settings ...setting) error {
	if err := d.apply(settings...); err != nil {
		return fmt.Errorf("%s: %w", r.ConfigPath, err)
	}
	return nil
}

// detectSettings returns the settings that this node needs and that c lacks. It never replaces a value.
func (r *runner) detectSettings(c config.AgentConfiguration) (settings []setting) {
	if apiServer := findAPIServer(c.Kubelet.StaticPodPath); apiServer != nil {
		if _, hasLabel := c.Node.Labels[controlPlaneLabel]; !hasLabel {
			settings = append(settings, setting{path: []string{"node", "labels", controlPlaneLabel}, value: ""})
		}
		if c.Kubelet.API.ClientCertificate == "" && !exists(assembly.HealthConfig(c).PodsAPI) {
			settings = append(settings, detectKubeletClient(*apiServer)...)
		}
	}
	if ageKey := ageKeyPath(c); c.Secrets.Identities == nil && exists(ageKey) {
		settings = append(settings, newSetting("secrets.identities", listItem(ageKey)))
	}
	return append(settings, detectIdentity(c)...)
}

func findAPIServer(manifestDir string) *render.Manifest {
	scan, err := manifestdir.New(manifestDir).Scan()
	if err != nil {
		return nil // The checks report an unreadable directory.
	}
	return manifestset.FindAPIServer(scan.Pods())
}

// detectKubeletClient returns the settings with which perch lists Pods on a kubelet without the Pods API. It uses the
// certificate that the API server presents to kubelets.
func detectKubeletClient(manifest render.Manifest) []setting {
	server, _ := controlplane.Find(manifest.Pod, controlplane.APIServer)
	certificate, certificateErr := controlplane.HostFile(manifest.Pod, server.Container, server.Get("kubelet-client-certificate"))
	key, keyErr := controlplane.HostFile(manifest.Pod, server.Container, server.Get("kubelet-client-key"))
	if certificateErr != nil || keyErr != nil || !exists(certificate) || !exists(key) {
		return nil
	}
	return []setting{newSetting("kubelet.api.clientCertificate", certificate), newSetting("kubelet.api.clientKey", key)}
}

// detectIdentity returns the settings with which the agent uses the kubelet's credential.
func detectIdentity(c config.AgentConfiguration) []setting {
	if c.Kubernetes.IsEnabled() || c.Kubernetes.Coordination == config.CoordinationNone {
		return nil
	}
	isStandalone := c.Kubelet.Kubeconfig != nil && *c.Kubelet.Kubeconfig == ""
	isRequested := c.Kubernetes.Coordination == config.CoordinationRequired
	if !isRequested && (isStandalone || !exists(c.Kubelet.KubeconfigPath)) {
		return nil
	}
	settings := []setting{newSetting("kubernetes.identity", config.IdentityKubelet)}
	// The path is recorded because the agent may start before the kubelet, whose flags it then cannot read.
	if path := c.Kubelet.KubeconfigPath; path != "" && path != kubeadmKubeletKubeconfig {
		settings = append(settings, newSetting("kubelet.kubeconfig", path))
	}
	return settings
}

const kubeadmKubeletKubeconfig = "/etc/kubernetes/kubelet.conf"

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// attributeProblems rewrites a validation error of the edited document, which is not on disk. Each problem then names
// the flag that caused it, or its line in the existing file.
func (r *runner) attributeProblems(err error, d *document) error {
	problems, ok := errors.AsType[strictyaml.Problems](err)
	if !ok {
		return err
	}
	var lines []string
	for _, problem := range problems {
		problem.Line = strictyaml.FindLine(r.file.content, problem.Field)
		line := problem.StringWithFile(r.ConfigPath)
		for _, s := range d.applied {
			if s.flag != "" && s.field() == problem.Field {
				line = fmt.Sprintf("--%s (%s): %s", s.flag, problem.Field, problem.Message)
			}
		}
		lines = append(lines, line)
	}
	return errors.New(strings.Join(lines, "\n"))
}
