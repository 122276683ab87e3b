package scaffold

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// kubeadmFlags are the flags that kubeadm sets by itself, with values that are the same in most clusters
// (cmd/kubeadm/app/phases/controlplane/manifests.go and etcd/local.go). An empty value depends on the node, or on other fields of the
// ClusterConfiguration.
var kubeadmFlags = map[string]map[string]string{
	controlplane.APIServer: {
		"advertise-address": "", "service-cluster-ip-range": "", "etcd-servers": "",
		"allow-privileged": "true", "authorization-mode": "Node,RBAC", "client-ca-file": pki + "ca.crt", "enable-admission-plugins": "NodeRestriction",
		"enable-bootstrap-token-auth": "true", "etcd-cafile": pki + "etcd/ca.crt", "etcd-certfile": pki + "apiserver-etcd-client.crt", "etcd-keyfile": pki + "apiserver-etcd-client.key",
		"kubelet-client-certificate": pki + "apiserver-kubelet-client.crt", "kubelet-client-key": pki + "apiserver-kubelet-client.key",
		"kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname", "proxy-client-cert-file": pki + "front-proxy-client.crt", "proxy-client-key-file": pki + "front-proxy-client.key",
		"requestheader-allowed-names": "front-proxy-client", "requestheader-client-ca-file": pki + "front-proxy-ca.crt", "requestheader-extra-headers-prefix": "X-Remote-Extra-",
		"requestheader-group-headers": "X-Remote-Group", "requestheader-username-headers": "X-Remote-User", "secure-port": "6443",
		"service-account-issuer": "https://kubernetes.default.svc.cluster.local", "service-account-key-file": pki + "sa.pub", "service-account-signing-key-file": pki + "sa.key",
		"tls-cert-file": pki + "apiserver.crt", "tls-private-key-file": pki + "apiserver.key",
	},
	controlplane.ControllerManager: {
		"allocate-node-cidrs": "", "cluster-cidr": "", "cluster-name": "", "service-cluster-ip-range": "",
		"authentication-kubeconfig": managerConf, "authorization-kubeconfig": managerConf, "bind-address": "127.0.0.1", "client-ca-file": pki + "ca.crt",
		"cluster-signing-cert-file": pki + "ca.crt", "cluster-signing-key-file": pki + "ca.key", "controllers": "*,bootstrapsigner,tokencleaner", "kubeconfig": managerConf,
		"leader-elect": "true", "requestheader-client-ca-file": pki + "front-proxy-ca.crt", "root-ca-file": pki + "ca.crt", "service-account-private-key-file": pki + "sa.key",
		"use-service-account-credentials": "true",
	},
	controlplane.Scheduler: {
		"authentication-kubeconfig": schedulerConf, "authorization-kubeconfig": schedulerConf, "bind-address": "127.0.0.1", "kubeconfig": schedulerConf, "leader-elect": "true",
	},
	controlplane.Etcd: {
		"name": "", "advertise-client-urls": "", "initial-advertise-peer-urls": "", "initial-cluster": "", "initial-cluster-state": "", "listen-client-urls": "", "listen-peer-urls": "",
		"data-dir": "", "listen-metrics-urls": "",
		"cert-file": pki + "etcd/server.crt", "client-cert-auth": "true", "feature-gates": "InitialCorruptCheck=true", "key-file": pki + "etcd/server.key", "peer-cert-file": pki + "etcd/peer.crt",
		"peer-client-cert-auth": "true", "peer-key-file": pki + "etcd/peer.key", "peer-trusted-ca-file": pki + "etcd/ca.crt", "snapshot-count": "10000", "trusted-ca-file": pki + "etcd/ca.crt",
		"watch-progress-notify-interval": "5s",
	},
}

const (
	pki           = "/etc/kubernetes/pki/"
	managerConf   = "/etc/kubernetes/controller-manager.conf"
	schedulerConf = "/etc/kubernetes/scheduler.conf"
)

// kubeadmVolumes are the names of the volumes that kubeadm mounts by itself.
var kubeadmVolumes = strings.Fields("ca-certs etc-ca-certificates etc-pki etc-pki-ca-trust etc-pki-tls-certs k8s-certs usr-local-share-ca-certificates usr-share-ca-certificates flexvolume-dir kubeconfig")

// retiredKubeadmFlags are the flags that only older releases of kubeadm set.
var retiredKubeadmFlags = map[string][]string{
	controlplane.Etcd: {"--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"},
}

// isKubeadmDefault reports whether an item of a list in a control-plane Pod is a flag or volume that kubeadm writes without being asked.
func isKubeadmDefault(pod *corev1.Pod, field string, item any) bool {
	for _, component := range controlplane.Of(pod) {
		if isVolumeList(field) {
			return slices.Contains(kubeadmVolumes, nameOf(item)) && !refers(item)
		}
		word, _ := item.(string)
		flag, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		if value != "" && kubeadmFlags[component.Name][flag] == value || slices.Contains(retiredKubeadmFlags[component.Name], word) {
			return true
		}
	}
	return false
}

// The fields of kubeadm's ClusterConfiguration, v1beta4, that a component's flags, variables and mounts go to.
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

// GenerateKubeadmConfig returns a ClusterConfiguration with what a node's Pods have beyond kubeadm's own manifests; empty if that is nothing. The files of ConfigMaps are there only
// where perch has written them. So an API server that kubeadm starts must not name one.
func GenerateKubeadmConfig(node string, set render.Manifests) ([]byte, error) {
	marks, fields, certificates := newIdentity(node, set), map[string]any{}, certificatesDir(set)
	for _, m := range set {
		for _, c := range controlplane.Of(m.Pod) {
			defaults, isKubeadms := kubeadmFlags[c.Name]
			if !isKubeadms {
				continue
			}
			written := configMapMounts(m.Pod.Spec, c.Container)
			found := kubeadmComponent{ExtraArgs: extraArgs(c.Container, defaults, certificates, func(value string) bool { return marks.own(m, "", value) || namesFileIn(written, value) })}
			found.ExtraEnvs = slices.DeleteFunc(slices.Clone(c.Container.Env), func(e corev1.EnvVar) bool { return strings.HasSuffix(strings.ToLower(e.Name), "_proxy") }) // those of kubeadm's own shell
			if c.Name != controlplane.Etcd {
				found.ExtraVolumes = extraVolumes(m.Pod.Spec, c.Container)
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

// configMapMounts are the places at which a container finds files of ConfigMaps.
func configMapMounts(pod corev1.PodSpec, c corev1.Container) (places []string) {
	for _, mount := range c.VolumeMounts {
		if slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name && isConfigMap(v.HostPath) }) {
			places = append(places, path.Clean(mount.MountPath))
		}
	}
	return places
}

// isConfigMap reports whether perch writes what a Pod mounts.
func isConfigMap(source *corev1.HostPathVolumeSource) bool {
	return source != nil && path.Dir(source.Path) == configmap.Root
}

func isIn(places []string, file string) bool {
	return slices.ContainsFunc(places, func(place string) bool { return file == place || strings.HasPrefix(file, place+"/") })
}

// namesFileIn reports whether a flag's value, which may be a list such as "cert,key:name", names a file in one of these places.
func namesFileIn(places []string, value string) bool {
	return slices.ContainsFunc(splitPaths(value), func(file string) bool { return isIn(places, file) })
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

// certificatesDir is the field of that name, which kubeadm's own flags follow.
func certificatesDir(set render.Manifests) string {
	for _, m := range set {
		if server, runs := controlplane.Find(m.Pod, controlplane.APIServer); runs && server.Get("client-ca-file") != "" {
			return path.Dir(server.Get("client-ca-file")) + "/"
		}
	}
	return pki
}

// extraArgs returns the flags that kubeadm would not set by itself. A repeated flag is listed with all its values, since the first of them
// replaces kubeadm's own. Values of this node alone are left out: all nodes read the same ClusterConfiguration.
func extraArgs(c corev1.Container, defaults map[string]string, certificates string, own func(value string) bool) []kubeadmArg {
	var extra []kubeadmArg
	all := parseArgs(c)
	count := map[string]int{}
	for _, arg := range all {
		count[arg.Name]++
	}
	for _, arg := range all {
		usual, given := defaults[arg.Name]
		if given && (usual == "" || count[arg.Name] == 1 && usual == strings.Replace(arg.Value, certificates, pki, 1)) || own(arg.Value) {
			continue
		}
		extra = append(extra, arg)
	}
	return extra
}

// parseArgs returns the long flags of a container in their order.
func parseArgs(c corev1.Container) []kubeadmArg {
	var all []kubeadmArg
	for _, word := range slices.Concat(c.Command, c.Args) {
		if flag, isFlag := strings.CutPrefix(word, "--"); isFlag {
			name, value, given := strings.Cut(flag, "=")
			if !given {
				value = "true" // unless the next word is its value
			}
			all = append(all, kubeadmArg{name, value})
		} else if len(all) > 0 {
			all[len(all)-1].Value = word
		}
	}
	return all
}

// extraVolumes returns the host's folders and files that kubeadm would not mount by itself.
func extraVolumes(pod corev1.PodSpec, c corev1.Container) []kubeadmVolume {
	var extra []kubeadmVolume
	for _, mount := range c.VolumeMounts {
		i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name })
		if i < 0 || pod.Volumes[i].HostPath == nil || isConfigMap(pod.Volumes[i].HostPath) || slices.Contains(kubeadmVolumes, mount.Name) {
			continue
		}
		from := pod.Volumes[i].HostPath
		volume := kubeadmVolume{Name: mount.Name, HostPath: from.Path, MountPath: mount.MountPath, ReadOnly: mount.ReadOnly}
		if from.Type != nil {
			volume.PathType = *from.Type
		}
		extra = append(extra, volume)
	}
	return extra
}
