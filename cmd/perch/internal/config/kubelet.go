package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// completeFromKubelet completes the configuration from the flags of the running kubelet or, if none is running, from its
// environment files.
func (c *AgentConfiguration) completeFromKubelet() strictyaml.Problems {
	original := *c
	fileFlags, readErr := readFlags(c.Kubelet.Flags)
	problems := c.applyKubeletSettings(fileFlags, false)
	if running, err := original.findRunningKubelet(c.Kubelet.Healthz); err == nil {
		*c = original
		c.RunningKubelet = running
		return c.applyKubeletSettings(c.parseRunningFlags(running, fileFlags), true)
	}
	problems.AddError("kubelet.flags", readErr)
	return problems
}

// findRunningKubelet finds the kubelet process that serves healthzURL. It falls back to searching by process name only if
// the configuration does not identify a specific kubelet.
func (c AgentConfiguration) findRunningKubelet(healthzURL string) (kubelet.Instance, error) {
	process, err := kubelet.FindByHealthz(healthzURL)
	k := c.Kubelet
	usesDefaultFiles := k.Config == defaultKubeletConfig && slices.Equal(k.Flags, defaultFlagFiles)
	hasOverrides := k.Healthz != "" || k.StaticPodPath != ""
	if err != nil && usesDefaultFiles && !hasOverrides {
		return kubelet.FindByName()
	}
	return process, err
}

// parseRunningFlags returns the flags of a running kubelet. Explicitly configured environment files can add to them, for
// example a node name assigned by a cloud provider.
func (c AgentConfiguration) parseRunningFlags(running kubelet.Instance, fileFlags kubeletFlags) kubeletFlags {
	flags := kubeletFlags{values: map[string]string{}, workingDir: running.WorkingDir}
	flags.parse(running.Arguments)
	if !slices.Equal(c.Kubelet.Flags, defaultFlagFiles) {
		merged := maps.Clone(fileFlags.values)
		maps.Copy(merged, flags.values)
		flags.values = merged
	}
	return flags
}

// applyKubeletSettings fills in unset fields from the kubelet's flags, configuration file and defaults, in that order of
// precedence.
func (c *AgentConfiguration) applyKubeletSettings(flags kubeletFlags, isRunning bool) strictyaml.Problems {
	var problems strictyaml.Problems
	configFlag := flags.resolvePath("config")
	// A kubelet that runs without --config reads no configuration file.
	if c.Kubelet.Config == defaultKubeletConfig && (configFlag != "" || isRunning) {
		c.Kubelet.Config = configFlag
	}
	file, err := c.readKubeletConfig(flags)
	problems.AddError("kubelet.config", err)
	if _, isSet := flags.values["pod-manifest-path"]; isSet {
		// The flag overrides the file even if its value is empty.
		file.StaticPodPath = flags.resolvePath("pod-manifest-path")
	}
	setDefault(&c.Kubelet.StaticPodPath, makeAbsolute(file.StaticPodPath, flags.workingDir))
	setDefault(&c.Kubelet.RootDir, flags.resolvePath("root-dir"))
	setDefault(&c.Kubelet.RootDir, "/var/lib/kubelet")
	// The default does not follow --root-dir (cmd/kubelet/app/options/options.go, NewKubeletFlags).
	c.Kubelet.CertDir = cmp.Or(flags.resolvePath("cert-dir"), "/var/lib/kubelet/pki")
	if dir := flags.resolvePath("config-dir"); filepath.IsAbs(dir) {
		c.Kubelet.DropInDir = filepath.Clean(dir)
	}
	c.Kubelet.Files = listKubeletFiles(file, flags)
	c.Kubelet.RotatesCertificates = isCertificateRotationEnabled(file, flags)
	setDefault(&c.Kubelet.KubeconfigPath, cmp.Or(flags.resolvePath("kubeconfig"), defaultKubeletKubeconfig))
	setDefault(&c.Kubelet.Healthz, resolveHealthzURL(file, flags))
	if c.Kubelet.Healthz == "" && c.Health.Mode != HealthNone {
		problems.Add("kubelet.healthz", "the kubelet's healthzPort is 0, so its health cannot be checked; "+
			"remove that setting from the kubelet's configuration or flags, and restart the kubelet")
	}
	setDefault(&c.Runtime.Endpoint, kubelet.NormalizeEndpoint(flags.values["container-runtime-endpoint"]))
	setDefault(&c.Runtime.Endpoint, kubelet.NormalizeEndpoint(file.ContainerRuntimeEndpoint))
	setDefault(&c.Runtime.Endpoint, "unix:///run/containerd/containerd.sock")
	setAPIDefaults(&c.Kubelet.API, file, flags)
	c.Kubelet.Rules = newPodRules(file, flags.values)
	c.Kubelet.FileCheckInterval = resolveFileCheckInterval(file, flags)
	if isRunning {
		c.Kubelet.Kubeconfig = new(flags.resolvePath("kubeconfig"))
	}
	c.Node.Name, err = resolveNodeName(c.Node.Name, flags)
	problems.AddError("node.name", err)
	setDefault(&c.Kubelet.NodeIP, resolveNodeIP(c.Node.Name, flags))
	return problems
}

// listKubeletFiles returns the files that the kubelet reads at its start, apart from its configuration and its kubeconfig.
func listKubeletFiles(file kubeletConfiguration, flags kubeletFlags) (files []string) {
	for _, setting := range []struct{ flag, value string }{
		{"tls-cert-file", file.TLSCertFile},
		{"tls-private-key-file", file.TLSPrivateKeyFile},
		{"client-ca-file", file.Authentication.X509.ClientCAFile},
		{"image-credential-provider-config", ""},
	} {
		if path := cmp.Or(flags.resolvePath(setting.flag), makeAbsolute(setting.value, flags.workingDir)); path != "" {
			files = append(files, path)
		}
	}
	return files
}

func (c *AgentConfiguration) readKubeletConfig(flags kubeletFlags) (kubeletConfiguration, error) {
	var file kubeletConfiguration
	var err error
	if c.Kubelet.Config != "" {
		file, err = readKubeletFile(c.Kubelet.Config)
	}
	if errors.Is(err, fs.ErrNotExist) && c.isKubeletConfigOptional(flags) {
		err = nil
	}
	if dir := flags.resolvePath("config-dir"); dir != "" && err == nil {
		return mergeDropIns(file, dir)
	}
	return file, err
}

// isKubeletConfigOptional reports whether every required setting is available without the kubelet configuration file.
// This allows building a node image before its kubelet is set up.
func (c *AgentConfiguration) isKubeletConfigOptional(flags kubeletFlags) bool {
	hasManifestDir := c.Kubelet.StaticPodPath != "" || flags.values["pod-manifest-path"] != ""
	needsHealthz := c.Health.Mode != HealthNone && c.Kubelet.Healthz == ""
	return hasManifestDir && !needsHealthz
}

// resolveFileCheckInterval returns the interval at which the kubelet rescans the manifest directory.
func resolveFileCheckInterval(file kubeletConfiguration, flags kubeletFlags) time.Duration {
	// The default comes from pkg/kubelet/apis/config/v1beta1/defaults.go.
	const kubeletDefault = 20 * time.Second
	if interval, err := time.ParseDuration(flags.values["file-check-frequency"]); err == nil {
		return interval
	}
	return cmp.Or(file.FileCheckFrequency.Duration, kubeletDefault)
}

// resolveNodeName returns the configured node name, the kubelet's --hostname-override or the hostname, in that order of
// precedence. Like the kubelet, it trims and lowercases the name (k8s.io/component-helpers/node/util, GetHostname).
func resolveNodeName(configured string, flags kubeletFlags) (string, error) {
	name := cmp.Or(configured, flags.values["hostname-override"])
	if name == "" {
		host, err := os.Hostname()
		if err != nil {
			return "", fmt.Errorf("get hostname: %w; set the node name explicitly", err)
		}
		name = host
	}
	name = strings.ToLower(strings.TrimSpace(name))
	if name == "" {
		return "", errors.New("must not be empty")
	}
	return name, nil
}

// NodeName returns the kubelet's name for this node. It is for commands that run without an agent configuration.
func NodeName() (string, error) {
	var c AgentConfiguration
	c.setDefaults()
	for _, problem := range c.completeFromKubelet() {
		if problem.Field == "kubelet.flags" || problem.Field == "node.name" {
			return "", errors.New(problem.Message)
		}
	}
	return c.Node.Name, nil
}
