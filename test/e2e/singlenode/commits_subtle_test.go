//go:build e2e

package singlenode

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// subtleMistakes are valid Pods with valid flags. Most are wrong only for this node.
var subtleMistakes = []benchCommit{
	{name: "a wrong advertised address", want: rehearsalRefuses, reason: "advertised-address", edit: func(r *rig) {
		_, foreign := addNetwork(r)
		setsFlags(apiServerPod, "--advertise-address="+foreign)(r)
	}},
	{
		name: "another etcd prefix", want: nodeRefuses, reason: "--etcd-prefix", isInvalid: true,
		edit: setsFlags(apiServerPod, "--etcd-prefix=/kubernetes"),
	},
	{
		name: "a patch that replaces all mounts", want: nodeRefuses, reason: "DroppedMount", isInvalid: true,
		edit: editsContainer(apiServerPod, func(c *corev1.Container) { c.VolumeMounts = c.VolumeMounts[:1] }),
	},
	{name: "a wrong liveness port", want: nodeWaits, reason: "livenessProbe", edit: func(r *rig) {
		r.editPod(apiServerPod, func(_ *corev1.Pod, c *corev1.Container) {
			c.LivenessProbe.HTTPGet.Port = intstr.FromInt(r.freePort())
		})
	}},
	{
		name: "no privileged containers", want: nodeRefuses, reason: "PrivilegedPods", isInvalid: true,
		edit: setsFlags(apiServerPod, "--allow-privileged=false"),
	},
	{name: "an image policy without its backend", want: nodeWaits, reason: "connection refused", edit: addImagePolicy},
	{name: "a file mounted as a directory", want: nodeRefuses, reason: "DirectoryOrCreate", edit: func(r *rig) {
		mountAuditPolicy(r, writeVisibleFile(r, "policy.yaml", emptyAuditPolicy), corev1.HostPathDirectoryOrCreate)
	}},
	{
		name: "a request larger than the node", want: nodeRollsBack, costsDowntime: true,
		edit: editsContainer(apiServerPod, func(c *corev1.Container) {
			c.Resources.Requests[corev1.ResourceMemory] = resource.MustParse("512Ti")
		}),
	},
	{name: "a wrong host in --etcd-servers", want: nodeWaits, reason: "--etcd-servers", edit: func(r *rig) {
		withoutEtcd, _ := addNetwork(r)
		setsFlags(apiServerPod, fmt.Sprintf("--etcd-servers=https://%s:%d", withoutEtcd, r.n.EtcdClient))(r)
	}},
	{
		name: "another secure port with its probes", want: nodeRollsBack, reason: "control-plane endpoint", costsDowntime: true,
		edit: moveSecurePort,
	},
	{name: "etcd metrics on another node's address", want: nodeRefuses, reason: "listen address of etcd", edit: func(r *rig) {
		_, foreign := addNetwork(r)
		setsFlags("etcd", fmt.Sprintf("--listen-metrics-urls=http://127.0.0.1:%d,http://%s:%[1]d", r.n.EtcdMetrics, foreign))(r)
	}},
	{
		name: "read-only mounts for etcd", want: nodeRefuses, reason: "readOnly", isInvalid: true,
		edit: editsContainer("etcd", func(c *corev1.Container) {
			for i := range c.VolumeMounts {
				c.VolumeMounts[i].ReadOnly = true
			}
		}),
	},
}

// unusualCommits are good changes that resemble those mistakes.
var unusualCommits = []benchCommit{
	{name: "etcd listens everywhere and logs to a file", edit: func(r *rig) {
		r.mountHostDirectory("etcd", filepath.Join(visibleDir(r), "logs"), "/logs")
		listener := fmt.Sprintf("--listen-client-urls=https://0.0.0.0:%d", r.n.EtcdClient)
		setsFlags("etcd", listener, "--log-outputs=stderr,/logs/etcd.log")(r)
	}},
	{name: "a sidecar serves the liveness probe late", edit: func(r *rig) {
		port := r.freePort()
		r.editPod(schedulerPod, func(pod *corev1.Pod, c *corev1.Container) {
			c.LivenessProbe.HTTPGet = &corev1.HTTPGetAction{Host: "127.0.0.1", Port: intstr.FromInt(port), Path: "/healthz"}
			sidecar := corev1.Container{Name: "health", Image: "perch.test/app:1"}
			startLate(pod, &sidecar, 50, fmt.Sprintf("app --listen=127.0.0.1:%d", port))
			pod.Spec.Containers = append(pod.Spec.Containers, sidecar)
		})
	}},
	{name: "a hardened API server", edit: hardenAPIServer},
	{name: "a KMS plugin that needs a minute", edit: runsKMSPlugin(60, "one")},
}

const (
	// The API server takes a file that starts with a brace for JSON.
	emptyAuditPolicy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]\n"
	// backendKubeconfig takes a port.
	backendKubeconfig = `apiVersion: v1
kind: Config
current-context: backend
contexts: [{name: backend, context: {cluster: backend}}]
clusters: [{name: backend, cluster: {server: "https://127.0.0.1:%d"}}]
`
)

// addNetwork connects the node to an empty network for one row, so that no wrong address belongs to a real host. It returns
// this machine's address there, and one that no host has.
func addNetwork(r *rig) (own, foreign string) {
	network, err := node.NewSwitch(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() {
		if err := network.Stop(); err != nil {
			r.Error(err)
		}
	})
	return network.IP, netip.MustParseAddr(network.IP).Next().String()
}

// visibleDir is a directory that lasts as long as the benchmark. It is outside /tmp, where the agent judges no host path,
// because its service cannot see them, and outside the directories of which a test node has its own.
func visibleDir(r *rig) string { return filepath.Join("/var/cache", filepath.Base(r.n.Dir)) }

func writeVisibleFile(r *rig, name, content string) string {
	file := filepath.Join(visibleDir(r), name)
	if err := errors.Join(os.MkdirAll(visibleDir(r), 0o700), os.WriteFile(file, []byte(content), 0o600)); err != nil {
		r.Fatal(err)
	}
	return file
}

func editsContainer(pod string, edit func(*corev1.Container)) func(*rig) {
	return func(r *rig) { r.editPod(pod, func(_ *corev1.Pod, c *corev1.Container) { edit(c) }) }
}

func mountHostPath(pod *corev1.Pod, c *corev1.Container, hostPath, mountPath string, kind corev1.HostPathType) {
	name := fmt.Sprintf("host-%d", len(pod.Spec.Volumes))
	source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hostPath, Type: &kind}}
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: mountPath, ReadOnly: true})
}

// startLate delays a command with the host's shell, because the test images have none.
func startLate(pod *corev1.Pod, c *corev1.Container, seconds int, command string) {
	mountHostPath(pod, c, "/usr/bin", "/tools", corev1.HostPathDirectory)
	mountHostPath(pod, c, "/usr/lib", "/lib", corev1.HostPathDirectory)
	mountHostPath(pod, c, "/usr/lib64", "/lib64", corev1.HostPathUnset) // Not every architecture has it.
	c.Command = []string{"/tools/dash", "-c", fmt.Sprintf("/tools/sleep %d; exec %s", seconds, command)}
}

func mountAuditPolicy(r *rig, file string, kind corev1.HostPathType) {
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) { mountHostPath(pod, c, file, "/etc/policy.yaml", kind) })
	r.appendFlags(apiServerPod, "--audit-policy-file=/etc/policy.yaml", "--audit-log-path=-")
}

// hardenAPIServer drops privileges, mounts a file through a link, and changes the path of the liveness probe.
func hardenAPIServer(r *rig) {
	file := writeVisibleFile(r, "policy.yaml", emptyAuditPolicy)
	if err := os.Symlink(file, file+".link"); err != nil {
		r.Fatal(err)
	}
	mountAuditPolicy(r, file+".link", corev1.HostPathFile)
	r.editPod(apiServerPod, func(_ *corev1.Pod, c *corev1.Container) {
		c.SecurityContext = &corev1.SecurityContext{
			ReadOnlyRootFilesystem: new(true),
			Capabilities:           &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		}
		c.LivenessProbe.HTTPGet.Path = "/livez?exclude=etcd"
	})
}

// moveSecurePort leaves haproxy and the kubeconfigs at the old port.
func moveSecurePort(r *rig) {
	port := r.freePort()
	setsFlags(apiServerPod, fmt.Sprintf("--secure-port=%d", port))(r)
	r.editPod(apiServerPod, func(_ *corev1.Pod, c *corev1.Container) {
		c.Ports = nil
		for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
			probe.HTTPGet.Port = intstr.FromInt(port)
		}
	})
}

func addImagePolicy(r *rig) {
	file := writeVisibleFile(r, "backend.conf", fmt.Sprintf(backendKubeconfig, r.freePort()))
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
		mountHostPath(pod, c, file, "/etc/backend.conf", corev1.HostPathFile)
	})
	setsFlags(apiServerPod, "--enable-admission-plugins=NodeRestriction,ImagePolicyWebhook")(r)
	policy := "{imagePolicy: {kubeConfigFile: /etc/backend.conf, defaultAllow: false}}"
	configuresFromGit("--admission-control-config-file", admissionConfig("ImagePolicyWebhook", policy))(r)
}

// addVisibleKMSPlugin is like addKMSPlugin, with the socket in a directory that the agent can see.
func addVisibleKMSPlugin(r *rig) {
	addKMSPlugin(r)
	for _, pod := range []string{"kms-plugin", apiServerPod} {
		r.edit("base/"+pod+".yaml", filepath.Join(r.n.Dir, "kms"), filepath.Join(visibleDir(r), "kms"))
	}
}

// runsKMSPlugin adds a real plugin without a probe, which starts to listen after a delay.
func runsKMSPlugin(delaySeconds int, key string) func(*rig) {
	return func(r *rig) {
		programs := filepath.Join(r.n.Dir, "programs")
		testutil.In(r, ".", "CGO_ENABLED=0").Script("go build -o " + programs + "/kmsplugin ../../framework/kmsplugin").Want(0)
		addVisibleKMSPlugin(r)
		r.editPod("kms-plugin", func(pod *corev1.Pod, c *corev1.Container) {
			c.ReadinessProbe = nil
			mountHostPath(pod, c, programs, "/programs", corev1.HostPathDirectory)
			startLate(pod, c, delaySeconds, "/programs/kmsplugin --listen=/var/run/kms/socket --key="+key)
		})
	}
}
