// Package pitfalls finds settings with which a Pod becomes healthy, but which cause a failure later. Each may be intended,
// so they are warnings for the author of a change, and the agent does not look for them.
package pitfalls

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// FileReader returns the content of a file that a container mounts.
type FileReader func(m render.Manifest, container corev1.Container, file string) ([]byte, error)

// Warning describes a pitfall, and what to do about it. Its message quotes neither a file nor a value other than a mounted
// path, because either may be secret.
type Warning struct {
	// Pod is the namespace/name of the Pod.
	Pod     string
	Message string
}

// subject is the manifest that a rule examines.
type subject struct {
	render.Manifest
	// earlier holds the node's manifests that come before this one, so that a rule reports each pair only once.
	earlier render.Manifests
	read    FileReader
}

// rules lists the functions that return the messages about a manifest.
var rules = []func(subject) []string{
	checkArguments,
	checkAPIServerPolicies,
	checkMountedFiles,
	checkEgressSockets,
	checkSchedulerLease,
	checkGracePeriod,
	checkPriority,
}

// Find returns the warnings about the manifests of one node. Files that cannot be read are not checked.
func Find(set render.Manifests, read FileReader) (warnings []Warning) {
	for i, m := range set {
		for _, rule := range rules {
			for _, message := range rule(subject{Manifest: m, earlier: set[:i], read: read}) {
				warnings = append(warnings, Warning{Pod: m.String(), Message: message})
			}
		}
	}
	return warnings
}

func checkArguments(s subject) (messages []string) {
	for _, container := range slices.Concat(s.Pod.Spec.InitContainers, s.Pod.Spec.Containers) {
		messages = append(messages, findArgumentSlips(s.Pod, container)...)
	}
	return messages
}

func checkAPIServerPolicies(s subject) (messages []string) {
	server := findAPIServer(s.Manifest, s.read)
	if server.rejectsKubeProxy() {
		messages = append(messages, podSecurityWarning)
	}
	if flag, _ := server.findDiscoveryLimit(); flag != "" {
		messages = append(messages, fmt.Sprintf(discoveryWarning, flag))
	}
	return messages
}

// NeedsDiscoveryFile reports whether kubeadm's token discovery may fail at an API server among the manifests. That includes
// one whose configuration cannot be read, because a discovery file works in either case.
func NeedsDiscoveryFile(set render.Manifests, read FileReader) bool {
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		flag, err := findAPIServer(m, read).findDiscoveryLimit()
		return flag != "" || err != nil
	})
}

// ReadRenderedFile is the FileReader for commands that do not run on the node. It reads nothing from this machine.
func ReadRenderedFile(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
	hostFile, err := controlplane.HostFile(m.Pod, container, file)
	if err != nil {
		return nil, err
	}
	if found := configmap.FindFile(m.Volumes, hostFile); found != nil && found.Encrypted == nil {
		return found.Data, nil
	}
	return nil, fmt.Errorf("%s is encrypted, or not in the repository", file)
}

var (
	// YAML joins a line that is indented too far to the previous one, together with the dash of its list item.
	foldedItemPattern = regexp.MustCompile(`^\S+\s+-\s+["']?--?[a-zA-Z]`)
	// Other programs may take a command line or a document as a value, so these two apply only to control-plane components.
	embeddedFlagPattern = regexp.MustCompile(`(?s)^-.*\s["']?--[a-zA-Z]`)
	lineEndPattern      = regexp.MustCompile(`^-.*(\s\\|[\r\n])$`)
	// YAML removes only the quotes around a whole item. A value with further quotes, such as a CSV record, needs them.
	quotedValuePattern = regexp.MustCompile(`^-[\w.-]+=("[^"]*"|'[^']*'|“.*”|‘.*’)$`)
	// scriptOptionPattern matches the -c of a shell, also in a group such as -ec.
	scriptOptionPattern = regexp.MustCompile(`^-[aeluvx]*c[aeluvx]*$`)
	// After a single dash, only "=" shows where the name ends and the value begins.
	flagNamePattern = regexp.MustCompile(`^(--[\w.-]+|-[\w.-]+=)`)
)

// findArgumentSlips warns about the syntax of YAML or of a shell that has become part of an argument.
func findArgumentSlips(pod *corev1.Pod, container corev1.Container) (warnings []string) {
	isComponent := slices.ContainsFunc(controlplane.Detect(pod), func(c controlplane.Component) bool { return c.Container.Name == container.Name })
	words := slices.Concat(container.Command, container.Args)
	for i, word := range words {
		isScript := i > 0 && scriptOptionPattern.MatchString(words[i-1])
		if problem := describeSlip(word, isComponent); problem != "" && !isScript {
			name := cmp.Or(strings.TrimSuffix(flagNamePattern.FindString(word), "="), fmt.Sprintf("item %d of the command line", i+1))
			warnings = append(warnings, fmt.Sprintf("%s of container %s %s", name, container.Name, problem))
		}
	}
	return warnings
}

// describeSlip returns the problem of an argument and its fix, or an empty string.
func describeSlip(word string, isComponent bool) string {
	switch {
	case foldedItemPattern.MatchString(word), isComponent && embeddedFlagPattern.MatchString(word):
		return "contains another flag, which therefore has no effect; give each flag its own list item, with the same indentation"
	case quotedValuePattern.MatchString(word):
		return "has quotes around its value, which the program receives too; remove them, or quote the whole list item"
	case isComponent && lineEndPattern.MatchString(word):
		return "ends with a line break or a backslash, which the program receives too; remove it"
	}
	return ""
}

const (
	// kubeadm's token discovery requests clusterInfoPath without credentials (cmd/kubeadm/app/discovery/token).
	clusterInfoPath  = "/api/v1/namespaces/kube-public/configmaps/cluster-info"
	discoveryWarning = "--%s denies anonymous requests for " + clusterInfoPath + ", so `kubeadm join --token` fails, also on workers; " +
		"allow that path, or join with --discovery-file, as docs/nodes.md describes"

	// daemonSetUser creates the Pods of kube-proxy.
	daemonSetUser      = "system:serviceaccount:kube-system:daemon-set-controller"
	podSecurityWarning = "--admission-control-config-file sets a Pod Security default that rejects new Pods of kube-proxy and network plugins, " +
		"unless their namespace has the label pod-security.kubernetes.io/enforce=privileged; " +
		"add kube-system and the network plugin's namespace to exemptions.namespaces"
)

// apiServer gives access to the flags and files of an API server.
type apiServer struct {
	controlplane.Component
	decodeFile func(file string, into any) error
}

// findAPIServer returns a server without flags if the Pod runs none.
func findAPIServer(m render.Manifest, read FileReader) apiServer {
	component, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	return apiServer{Component: component, decodeFile: func(file string, into any) error {
		data, err := read(m, component.Container, file)
		return cmp.Or(err, yaml.Unmarshal(data, into))
	}}
}

// findDiscoveryLimit returns the flag that breaks kubeadm's token discovery, or an empty string. The file's anonymous
// section excludes --anonymous-auth (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go), and its paths must match
// exactly (k8s.io/apiserver/pkg/authentication/request/anonymous).
func (s apiServer) findDiscoveryLimit() (flag string, _ error) {
	if acceptsTokens, _ := strconv.ParseBool(s.Get("enable-bootstrap-token-auth")); !acceptsTokens {
		return "", nil // The nodes of this cluster join in another way.
	}
	if isAllowed, err := strconv.ParseBool(s.Get("anonymous-auth")); err == nil && !isAllowed {
		return "anonymous-auth", nil
	}
	file := s.Get("authentication-config")
	if file == "" {
		return "", nil
	}
	type condition struct{ Path string }
	var config struct {
		Anonymous *struct {
			Enabled    bool
			Conditions []condition
		}
	}
	if err := s.decodeFile(file, &config); err != nil || config.Anonymous == nil {
		return "", err
	}
	coversPath := len(config.Anonymous.Conditions) == 0 || slices.Contains(config.Anonymous.Conditions, condition{clusterInfoPath})
	if config.Anonymous.Enabled && coversPath {
		return "", nil
	}
	return "authentication-config", nil
}

// podSecurityConfig is a part of PodSecurityConfiguration in k8s.io/pod-security-admission.
type podSecurityConfig struct {
	Defaults   struct{ Enforce string }
	Exemptions struct{ Namespaces, Usernames []string }
}

// rejectsKubeProxy reports whether the default level of Pod Security forbids a privileged DaemonSet in kube-system.
func (s apiServer) rejectsKubeProxy() bool {
	config := s.readPodSecurity()
	isDisabled := slices.Contains(strings.Split(strings.Join(s.Values("disable-admission-plugins"), ","), ","), "PodSecurity")
	isExempt := slices.Contains(config.Exemptions.Namespaces, "kube-system") || slices.Contains(config.Exemptions.Usernames, daemonSetUser)
	return slices.Contains([]string{"baseline", "restricted"}, config.Defaults.Enforce) && !isDisabled && !isExempt
}

// readPodSecurity returns the plugin's configuration, which is empty if it cannot be read. The first entry counts, and
// its embedded configuration takes precedence over its path (k8s.io/apiserver/pkg/admission/config.go).
func (s apiServer) readPodSecurity() (config podSecurityConfig) {
	var admission struct {
		Plugins []struct {
			Name, Path    string
			Configuration *podSecurityConfig
		}
	}
	file := s.Get("admission-control-config-file")
	_ = s.decodeFile(file, &admission) // An unreadable file lists no plugins.
	for _, plugin := range admission.Plugins {
		switch {
		case plugin.Name != "PodSecurity":
			continue
		case plugin.Configuration != nil:
			return *plugin.Configuration
		case !path.IsAbs(plugin.Path):
			plugin.Path = path.Join(path.Dir(file), plugin.Path)
		}
		_ = s.decodeFile(plugin.Path, &config) // An unreadable file sets no default.
		break
	}
	return config
}
