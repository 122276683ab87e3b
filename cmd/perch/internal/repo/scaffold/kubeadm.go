package scaffold

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// kubeadmFlags holds the flags that kubeadm sets by default, with the values that they have in most clusters
// (cmd/kubeadm/app/phases/controlplane/manifests.go and etcd/local.go). An empty string marks a value that depends on the
// node or on other fields of the ClusterConfiguration.
var kubeadmFlags = map[string]map[string]string{
	controlplane.APIServer: {
		"advertise-address":                  "",
		"service-cluster-ip-range":           "",
		"etcd-servers":                       "",
		"allow-privileged":                   "true",
		"authorization-mode":                 "Node,RBAC",
		"client-ca-file":                     defaultPKIDir + "ca.crt",
		"enable-admission-plugins":           "NodeRestriction",
		"enable-bootstrap-token-auth":        "true",
		"etcd-cafile":                        defaultPKIDir + "etcd/ca.crt",
		"etcd-certfile":                      defaultPKIDir + "apiserver-etcd-client.crt",
		"etcd-keyfile":                       defaultPKIDir + "apiserver-etcd-client.key",
		"kubelet-client-certificate":         defaultPKIDir + "apiserver-kubelet-client.crt",
		"kubelet-client-key":                 defaultPKIDir + "apiserver-kubelet-client.key",
		"kubelet-preferred-address-types":    "InternalIP,ExternalIP,Hostname",
		"proxy-client-cert-file":             defaultPKIDir + "front-proxy-client.crt",
		"proxy-client-key-file":              defaultPKIDir + "front-proxy-client.key",
		"requestheader-allowed-names":        "front-proxy-client",
		"requestheader-client-ca-file":       defaultPKIDir + "front-proxy-ca.crt",
		"requestheader-extra-headers-prefix": "X-Remote-Extra-",
		"requestheader-group-headers":        "X-Remote-Group",
		"requestheader-username-headers":     "X-Remote-User",
		"secure-port":                        "6443",
		"service-account-issuer":             "https://kubernetes.default.svc.cluster.local",
		"service-account-key-file":           defaultPKIDir + "sa.pub",
		"service-account-signing-key-file":   defaultPKIDir + "sa.key",
		"tls-cert-file":                      defaultPKIDir + "apiserver.crt",
		"tls-private-key-file":               defaultPKIDir + "apiserver.key",
	},
	controlplane.ControllerManager: {
		"allocate-node-cidrs":              "",
		"cluster-cidr":                     "",
		"cluster-name":                     "",
		"service-cluster-ip-range":         "",
		"authentication-kubeconfig":        controllerManagerKubeconfig,
		"authorization-kubeconfig":         controllerManagerKubeconfig,
		"bind-address":                     "127.0.0.1",
		"client-ca-file":                   defaultPKIDir + "ca.crt",
		"cluster-signing-cert-file":        defaultPKIDir + "ca.crt",
		"cluster-signing-key-file":         defaultPKIDir + "ca.key",
		"controllers":                      "*,bootstrapsigner,tokencleaner",
		"kubeconfig":                       controllerManagerKubeconfig,
		"leader-elect":                     "true",
		"requestheader-client-ca-file":     defaultPKIDir + "front-proxy-ca.crt",
		"root-ca-file":                     defaultPKIDir + "ca.crt",
		"service-account-private-key-file": defaultPKIDir + "sa.key",
		"use-service-account-credentials":  "true",
	},
	controlplane.Scheduler: {
		"authentication-kubeconfig": schedulerKubeconfig,
		"authorization-kubeconfig":  schedulerKubeconfig,
		"bind-address":              "127.0.0.1",
		"kubeconfig":                schedulerKubeconfig,
		"leader-elect":              "true",
	},
	controlplane.Etcd: {
		"name":                           "",
		"advertise-client-urls":          "",
		"initial-advertise-peer-urls":    "",
		"initial-cluster":                "",
		"initial-cluster-state":          "",
		"force-new-cluster":              "", // kubeadm does not set this, and must never pass it on to other nodes.
		"listen-client-urls":             "",
		"listen-peer-urls":               "",
		"data-dir":                       "",
		"listen-metrics-urls":            "http://127.0.0.1:2381",
		"cert-file":                      defaultPKIDir + "etcd/server.crt",
		"client-cert-auth":               "true",
		"feature-gates":                  "InitialCorruptCheck=true",
		"key-file":                       defaultPKIDir + "etcd/server.key",
		"peer-cert-file":                 defaultPKIDir + "etcd/peer.crt",
		"peer-client-cert-auth":          "true",
		"peer-key-file":                  defaultPKIDir + "etcd/peer.key",
		"peer-trusted-ca-file":           defaultPKIDir + "etcd/ca.crt",
		"snapshot-count":                 "10000",
		"trusted-ca-file":                defaultPKIDir + "etcd/ca.crt",
		"watch-progress-notify-interval": "5s",
	},
}

const (
	defaultPKIDir               = "/etc/kubernetes/pki/"
	controllerManagerKubeconfig = "/etc/kubernetes/controller-manager.conf"
	schedulerKubeconfig         = "/etc/kubernetes/scheduler.conf"
)

// kubeadmVolumes lists the names of the volumes that kubeadm mounts by default.
var kubeadmVolumes = []string{
	"ca-certs", "etc-ca-certificates", "etc-pki", "etc-pki-ca-trust", "etc-pki-tls-certs", "k8s-certs",
	"usr-local-share-ca-certificates", "usr-share-ca-certificates", "flexvolume-dir", "kubeconfig",
}

// retiredKubeadmFlags are the flags that only older releases of kubeadm set.
var retiredKubeadmFlags = map[string][]string{
	controlplane.Etcd: {"--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"},
}

// isKubeadmDefault reports whether a list item in a control-plane Pod is a flag or volume that kubeadm adds by default.
func isKubeadmDefault(pod *corev1.Pod, field string, item any) bool {
	for _, component := range controlplane.Detect(pod) {
		if isVolumeList(field) {
			return slices.Contains(kubeadmVolumes, itemName(item)) && !hasReference(item)
		}
		word, _ := item.(string)
		flag, _ := parseFlag(word)
		hasDefaultValue := flag.HasValue && flag.Value != "" && kubeadmFlags[component.Name][flag.Name] == flag.Value
		if hasDefaultValue || slices.Contains(retiredKubeadmFlags[component.Name], word) {
			return true
		}
	}
	return false
}

// kubeadmComponent holds a component's flags, volumes and environment variables in a v1beta4 ClusterConfiguration.
type kubeadmComponent struct {
	ExtraArgs    []kubeadmArg    `json:"extraArgs,omitempty"`
	ExtraVolumes []kubeadmVolume `json:"extraVolumes,omitempty"`
	ExtraEnvs    []corev1.EnvVar `json:"extraEnvs,omitempty"`
}

type kubeadmArg struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type kubeadmVolume struct {
	Name      string              `json:"name"`
	HostPath  string              `json:"hostPath"`
	MountPath string              `json:"mountPath"`
	ReadOnly  bool                `json:"readOnly,omitempty"`
	PathType  corev1.HostPathType `json:"pathType,omitempty"`
}

// GenerateKubeadmConfig returns the ClusterConfiguration fields for the settings of a node's Pods that differ from
// kubeadm's defaults, or nil if there are none. It omits flags that refer to ConfigMap files: those files exist only where
// perch has written them, so an API server that kubeadm starts must not depend on them.
func GenerateKubeadmConfig(node string, set render.Manifests) ([]byte, error) {
	identity := newNodeIdentity(node, set)
	certificatesDir := findCertificatesDir(set)
	fields := map[string]any{}
	for _, m := range set {
		for _, c := range controlplane.Detect(m.Pod) {
			defaults, isKubeadmComponent := kubeadmFlags[c.Name]
			if !isKubeadmComponent {
				continue
			}
			mountPaths := configMapMountPaths(m.Pod.Spec, c.Container)
			isExcluded := func(value string) bool {
				return identity.isNodeSpecific(m, "", value) || hasPathUnder(mountPaths, value)
			}
			if external := findExternalEtcd(set, c, isExcluded); external != nil {
				fields["etcd"] = map[string]any{"external": external}
			}
			found := kubeadmComponent{ExtraArgs: findExtraArgs(c.Container, defaults, certificatesDir, isExcluded)}
			found.ExtraArgs = slices.Concat(found.ExtraArgs, findEtcdServersArg(set, c), findClusterStateArg(set, c))
			// kubeadm copies the proxy variables from its own environment.
			found.ExtraEnvs = slices.DeleteFunc(slices.Clone(c.Container.Env), func(e corev1.EnvVar) bool {
				return strings.HasSuffix(strings.ToLower(e.Name), "_proxy") || e.Name == "ETCD_FORCE_NEW_CLUSTER"
			})
			if c.Name != controlplane.Etcd {
				found.ExtraVolumes = findExtraVolumes(m.Pod.Spec, c.Container)
			}
			if len(found.ExtraArgs)+len(found.ExtraEnvs)+len(found.ExtraVolumes) == 0 {
				continue
			}
			switch c.Name {
			case controlplane.APIServer:
				fields["apiServer"] = found
			case controlplane.ControllerManager:
				fields["controllerManager"] = found
			case controlplane.Scheduler:
				fields["scheduler"] = found
			case controlplane.Etcd:
				fields["etcd"] = map[string]any{"local": found}
			}
		}
	}
	if len(fields) == 0 {
		return nil, nil
	}
	return yaml.Marshal(fields)
}

// findExternalEtcd returns the fields of etcd.external for an API server on a node without etcd, or nil.
func findExternalEtcd(set render.Manifests, c controlplane.Component, isExcluded func(value string) bool) map[string]any {
	if hasComponent(set, controlplane.Etcd) || !slices.ContainsFunc(c.EtcdServers(), controlplane.IsRemoteEtcdURL) {
		return nil
	}
	external := map[string]any{"endpoints": c.EtcdServers()}
	for field, flag := range map[string]string{"caFile": "etcd-cafile", "certFile": "etcd-certfile", "keyFile": "etcd-keyfile"} {
		if file := c.Get(flag); file != "" && !isExcluded(file) {
			external[field] = file
		}
	}
	return external
}

// findEtcdServersArg returns the --etcd-servers flag of an API server that uses other members besides the local one. With a
// local etcd, kubeadm would list only the loopback address.
func findEtcdServersArg(set render.Manifests, c controlplane.Component) []kubeadmArg {
	endpoints := c.EtcdServers()
	isShared := len(endpoints) > 1 && !slices.ContainsFunc(endpoints, func(endpoint string) bool { return !controlplane.IsRemoteEtcdURL(endpoint) })
	if _, _, isLocal := controlplane.FindLocalEtcd(RunningPods(set), c); !isLocal || !isShared {
		return nil
	}
	return []kubeadmArg{{"etcd-servers", strings.Join(endpoints, ",")}}
}

// findClusterStateArg returns the flag that must accompany the result of findEtcdServersArg, if c is an etcd member. kubeadm
// upgrade reduces --initial-cluster to the local member, which could then serve an empty cluster to all API servers.
func findClusterStateArg(set render.Manifests, c controlplane.Component) []kubeadmArg {
	_, server, _ := controlplane.FindAmong(RunningPods(set), controlplane.APIServer)
	if c.Name != controlplane.Etcd || c.HasClusterStateVariable() || findEtcdServersArg(set, server) == nil {
		return nil
	}
	return []kubeadmArg{{controlplane.ClusterStateFlag, "existing"}}
}

// HasClusterStateArg reports whether GenerateKubeadmConfig forbids etcd to create a cluster.
func HasClusterStateArg(set render.Manifests) bool {
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		member, _ := controlplane.Find(m.Pod, controlplane.Etcd)
		return findClusterStateArg(set, member) != nil
	})
}

// configMapMountPaths returns the paths at which a container mounts ConfigMaps.
func configMapMountPaths(pod corev1.PodSpec, c corev1.Container) (paths []string) {
	for _, mount := range c.VolumeMounts {
		if slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name && isConfigMap(v.HostPath) }) {
			paths = append(paths, path.Clean(mount.MountPath))
		}
	}
	return paths
}

// isConfigMap reports whether a hostPath volume is a directory that perch writes for a ConfigMap or Secret.
func isConfigMap(source *corev1.HostPathVolumeSource) bool {
	return source != nil && path.Dir(source.Path) == configmap.Root
}

func isUnderAny(dirs []string, file string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return file == dir || strings.HasPrefix(file, dir+"/") })
}

// hasPathUnder reports whether a flag value, which may be a list such as "cert,key:name", refers to a file under dirs.
func hasPathUnder(dirs []string, value string) bool {
	return slices.ContainsFunc(splitPaths(value), func(file string) bool { return isUnderAny(dirs, file) })
}

// splitPaths returns the absolute paths in a flag's value.
func splitPaths(value string) []string {
	var paths []string
	for _, part := range strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(",:=", r) }) {
		if path.IsAbs(part) {
			paths = append(paths, path.Clean(part))
		}
	}
	return paths
}

// findCertificatesDir infers the certificatesDir of the ClusterConfiguration, from which kubeadm derives its default paths.
func findCertificatesDir(set render.Manifests) string {
	for _, m := range set {
		if server, found := controlplane.Find(m.Pod, controlplane.APIServer); found && server.Get("client-ca-file") != "" {
			return path.Dir(server.Get("client-ca-file")) + "/"
		}
	}
	return defaultPKIDir
}

// findExtraArgs returns the flags that differ from kubeadm's defaults. A repeated flag is listed with all its values,
// because the first one replaces kubeadm's default. isExcluded filters out values such as node-specific ones, because all
// nodes share one ClusterConfiguration.
func findExtraArgs(c corev1.Container, defaults map[string]string, certificatesDir string, isExcluded func(value string) bool) []kubeadmArg {
	var extra []kubeadmArg
	all := listFlags(c)
	count := map[string]int{}
	for _, arg := range all {
		count[arg.Name]++
	}
	for _, arg := range all {
		defaultValue, hasDefault := defaults[arg.Name]
		value := strings.Replace(strings.Replace(arg.Value, certificatesDir, defaultPKIDir, 1), "//[::1]:", "//127.0.0.1:", 1)
		matchesDefault := count[arg.Name] == 1 && defaultValue == value
		listensEverywhere := strings.Contains(value, "//0.0.0.0:") || strings.Contains(value, "//[::]:") // kubeadm never derives such a URL.
		isSetByKubeadm := hasDefault && !listensEverywhere && (defaultValue == "" || matchesDefault)
		if isSetByKubeadm || isExcluded(arg.Value) {
			continue
		}
		extra = append(extra, kubeadmArg{arg.Name, arg.Value})
	}
	return extra
}

// listFlags returns the flags that are items of a container's command or args, in order and with unexpanded variables. It
// omits the short options of a shell that starts the program.
func listFlags(c corev1.Container) []controlplane.Flag {
	words := slices.Concat(c.Command, c.Args)
	programFlags := controlplane.ParseSettings(c).Flags()
	return slices.DeleteFunc(controlplane.ParseFlags(words), func(flag controlplane.Flag) bool {
		return !strings.HasPrefix(words[flag.Start], "--") && !slices.Contains(programFlags, flag.Name)
	})
}

// findExtraVolumes returns the hostPath volumes that kubeadm does not mount by default.
func findExtraVolumes(pod corev1.PodSpec, c corev1.Container) []kubeadmVolume {
	var extra []kubeadmVolume
	for _, mount := range c.VolumeMounts {
		i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name })
		if i < 0 || slices.Contains(kubeadmVolumes, mount.Name) {
			continue
		}
		source := pod.Volumes[i].HostPath
		if source == nil || isConfigMap(source) {
			continue
		}
		volume := kubeadmVolume{Name: mount.Name, HostPath: source.Path, MountPath: mount.MountPath, ReadOnly: mount.ReadOnly}
		volume.PathType = ptr.Deref(source.Type, corev1.HostPathUnset)
		extra = append(extra, volume)
	}
	return extra
}
