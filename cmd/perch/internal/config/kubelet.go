package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// fromKubelet completes the configuration with the flags of the running kubelet, or else with those of its files.
func (c *AgentConfiguration) fromKubelet() strictyaml.Problems {
	written := *c
	files, err := readFlags(c.Kubelet.Flags)
	problems := c.completeBy(files, false)
	running, down := written.kubeletAt(c.Kubelet.Healthz)
	if down == nil {
		*c, c.Started = written, running
		return c.completeBy(c.flagsOf(running, files), true)
	}
	problems.Note("kubelet.flags", err)
	return problems
}

// kubeletAt finds the running kubelet. It searches by name only if the configuration does not identify it.
func (c AgentConfiguration) kubeletAt(healthz string) (kubelet.Instance, error) {
	found, err := kubelet.FindByHealthz(healthz)
	if k := c.Kubelet; err != nil && k.Config == defaultKubeletConfig && slices.Equal(k.Flags, defaultFlags) && k.Healthz == "" && k.StaticPodPath == "" {
		return kubelet.FindByName()
	}
	return found, err
}

// flagsOf returns the flags of a running kubelet. Configured files may have more, such as a name given by a cloud.
func (c AgentConfiguration) flagsOf(running kubelet.Instance, files flags) flags {
	given := flags{values: map[string]string{}, folder: running.WorkingDir}
	given.parse(running.Arguments)
	if !slices.Equal(c.Kubelet.Flags, defaultFlags) {
		all := maps.Clone(files.values)
		maps.Copy(all, given.values)
		given.values = all
	}
	return given
}

// completeBy uses the kubelet's flags first, then its configuration file, then its defaults.
func (c *AgentConfiguration) completeBy(flags flags, running bool) strictyaml.Problems {
	var found strictyaml.Problems
	if named := flags.path("config"); c.Kubelet.Config == defaultKubeletConfig && (named != "" || running) {
		c.Kubelet.Config = named // a kubelet without that flag reads none
	}
	file, err := c.readKubelet(flags)
	found.Note("kubelet.config", err)
	if _, given := flags.values["pod-manifest-path"]; given {
		file.StaticPodPath = flags.path("pod-manifest-path") // an empty one, too
	}
	setDefault(&c.Kubelet.StaticPodPath, absolute(file.StaticPodPath, flags.folder))
	setDefault(&c.Kubelet.RootDir, flags.path("root-dir"))
	setDefault(&c.Kubelet.RootDir, "/var/lib/kubelet")
	setDefault(&c.Kubelet.Healthz, healthz(file, flags))
	if c.Kubelet.Healthz == "" && c.Health.Mode != HealthNone {
		found.Add("kubelet.healthz", "the kubelet's healthzPort is 0, so nobody can tell whether it runs: remove that from its configuration, or from its flags, and restart it")
	}
	setDefault(&c.Runtime.Endpoint, kubelet.NormalizeEndpoint(flags.values["container-runtime-endpoint"]))
	setDefault(&c.Runtime.Endpoint, kubelet.NormalizeEndpoint(file.ContainerRuntimeEndpoint))
	setDefault(&c.Runtime.Endpoint, "unix:///run/containerd/containerd.sock")
	setAPIDefaults(&c.Kubelet.API, file, flags)
	c.Kubelet.Rules = podRules(file, flags.values)
	c.Kubelet.FileCheck = fileCheck(file, flags)
	if running {
		c.Kubelet.Kubeconfig = new(flags.path("kubeconfig"))
	}
	c.Node.Name, err = nodeName(c.Node.Name, flags)
	found.Note("node.name", err)
	setDefault(&c.Kubelet.NodeIP, nodeIP(c.Node.Name, flags))
	return found
}

func (c *AgentConfiguration) readKubelet(flags flags) (kubeletConfiguration, error) {
	var file kubeletConfiguration
	var err error
	if c.Kubelet.Config != "" {
		file, err = readKubeletFile(c.Kubelet.Config)
	}
	if errors.Is(err, fs.ErrNotExist) && c.needsNoKubeletConfig(flags) {
		err = nil
	}
	if folder := flags.path("config-dir"); folder != "" && err == nil {
		return withDropIns(file, folder)
	}
	return file, err
}

// needsNoKubeletConfig reports whether the kubelet's file can add nothing that matters. So an image of a node can be
// built before its kubelet is set up.
func (c *AgentConfiguration) needsNoKubeletConfig(flags flags) bool {
	here := c.Kubelet.StaticPodPath != "" || flags.values["pod-manifest-path"] != ""
	return here && (c.Health.Mode == HealthNone || c.Kubelet.Healthz != "")
}

// fileCheck is how often the kubelet lists its staticPodPath again.
func fileCheck(file kubeletConfiguration, flags flags) time.Duration {
	const kubeletDefault = 20 * time.Second // pkg/kubelet/apis/config/v1beta1/defaults.go
	if given, err := time.ParseDuration(flags.values["file-check-frequency"]); err == nil {
		return given
	}
	return cmp.Or(file.FileCheckFrequency.Duration, kubeletDefault)
}

// nodeName is the node's name as the kubelet chooses it: its flag, else the host's name, trimmed and in lower case
// (k8s.io/component-helpers/node/util, GetHostname).
func nodeName(configured string, flags flags) (string, error) {
	name := cmp.Or(configured, flags.values["hostname-override"])
	if name == "" {
		host, err := os.Hostname()
		if err != nil {
			return "", fmt.Errorf("cannot be found out: %w; set it here", err)
		}
		name = host
	}
	name = strings.ToLower(strings.TrimSpace(name))
	if name == "" {
		return "", errors.New("is empty; set it here")
	}
	return name, nil
}

// NodeName returns this node's name as its kubelet chooses it, for commands without a configuration.
func NodeName() (string, error) {
	var c AgentConfiguration
	c.setDefaults()
	for _, problem := range c.fromKubelet() {
		if problem.Field == "kubelet.flags" || problem.Field == "node.name" {
			return "", errors.New(problem.Message)
		}
	}
	return c.Node.Name, nil
}
