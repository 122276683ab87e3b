package temppod

import (
	"bytes"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// This file adapts the configuration files that would lead a temporary API server away from its own etcd, or to a webhook.

const (
	egressFlag = "egress-selector-config-file"
	egressFile = "egress.json"
)

// bypassEtcdEgress adds an egress configuration without the selection for etcd to files, and returns the arguments that use
// it. Even a direct selection dials TCP (k8s.io/apiserver/pkg/storage/storagebackend/factory, newETCD3Client), whereas the
// temporary etcd has a Unix socket. An unreadable or malformed file is left to the API server.
func (r *Runner) bypassEtcdEgress(pod *Pod, server controlplane.Component, arguments []string, files map[string][]byte) []string {
	if server.Get(egressFlag) == "" {
		return arguments
	}
	var config map[string]any
	data, err := r.readFile(pod, server, "--"+egressFlag, server.Get(egressFlag))
	if err != nil || strictyaml.CheckCost(data) != nil || yaml.UnmarshalStrict(data, &config) != nil {
		return arguments
	}
	selections, _ := config["egressSelections"].([]any)
	others := slices.DeleteFunc(slices.Clone(selections), func(selection any) bool {
		fields, _ := selection.(map[string]any)
		name, _ := fields["name"].(string)
		return strings.EqualFold(name, "etcd")
	})
	if len(others) == len(selections) {
		return arguments
	}
	config["egressSelections"] = others
	if data, err = json.Marshal(config); err != nil {
		return arguments
	}
	files[egressFile] = data
	return replaceFlag(server, arguments, egressFlag, path.Join(FilesDir, egressFile))
}

// webhookPlugins lists the admission plugins that call the webhooks in a staticManifestsDir, even on an empty etcd.
var webhookPlugins = []string{"MutatingAdmissionWebhook", "ValidatingAdmissionWebhook"}

// mayHaveStaticWebhooks reports whether an API server may load admission webhooks from files.
func (r *Runner) mayHaveStaticWebhooks(pod *Pod, server controlplane.Component) bool {
	const flag = "admission-control-config-file"
	file := server.Get(flag)
	if file == "" {
		return false
	}
	var config struct {
		Plugins []struct {
			Name, Path    string
			Configuration json.RawMessage
		}
	}
	data, err := r.readFile(pod, server, "--"+flag, file)
	if err != nil || strictyaml.UnmarshalLenient(data, &config) != nil {
		return true
	}
	for _, plugin := range config.Plugins {
		if !slices.Contains(webhookPlugins, plugin.Name) {
			continue
		}
		var ownFile []byte
		if plugin.Path != "" {
			if !path.IsAbs(plugin.Path) {
				plugin.Path = path.Join(path.Dir(file), plugin.Path)
			}
			ownFile, err = r.readFile(pod, server, "--"+flag, plugin.Path)
		}
		if err != nil || bytes.Contains(slices.Concat(ownFile, plugin.Configuration), []byte("staticManifestsDir")) {
			return true
		}
	}
	return false
}

// disableWebhookPlugins returns arguments that turn off the webhookPlugins. The API server rejects a plugin that is both
// enabled and disabled, and --admission-control together with either (k8s.io/kubernetes/pkg/kubeapiserver/options).
func disableWebhookPlugins(server controlplane.Component, arguments []string) []string {
	for _, flag := range []string{"enable-admission-plugins", "admission-control"} {
		if values := server.Values(flag); len(values) > 0 {
			plugins := slices.DeleteFunc(strings.Split(strings.Join(values, ","), ","), func(plugin string) bool {
				return plugin == "" || slices.Contains(webhookPlugins, plugin)
			})
			arguments = replaceFlag(server, arguments, flag, strings.Join(plugins, ","))
		}
	}
	if len(server.Values("admission-control")) > 0 {
		return arguments
	}
	return slices.Concat([]string{"--disable-admission-plugins=" + strings.Join(webhookPlugins, ",")}, arguments)
}

// replaceFlag returns the arguments with one value for a flag. The names of all flags must be resolved.
func replaceFlag(component controlplane.Component, arguments []string, flag, value string) []string {
	others, _ := removeFlags(component, arguments, func(name string) bool { return name == flag })
	return slices.Concat([]string{"--" + flag + "=" + value}, others)
}
