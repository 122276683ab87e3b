//go:build e2e

package singlenode

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const singleFilterProfile = "profiles: [{schedulerName: default-scheduler, " +
	"plugins: {filter: {disabled: [{name: '*'}], enabled: [{name: NodeResourcesFit}]}}}]"

// fieldMistakes are mostly in the fields of a Pod, and in its mounted files.
var fieldMistakes = []benchCommit{
	{
		name: "runAsNonRoot without a user", want: rehearsalRefuses, reason: "image will run as root",
		edit: editsSpec(apiServerPod, func(spec *corev1.PodSpec) { spec.SecurityContext.RunAsNonRoot = new(true) }),
	},
	{name: "an audit log that does not exist yet", want: nodeRefuses, reason: "audit.log", edit: mountMissingAuditLog},
	{name: "a file inside a read-only mount", want: rehearsalRefuses, reason: "read-only file system", edit: mountFileInPKI},
	{
		name: "etcd as another user without chown", want: rehearsalRefuses,
		edit: editsSpec("etcd", func(spec *corev1.PodSpec) {
			spec.SecurityContext.RunAsUser = new(int64(2379))
			spec.SecurityContext.RunAsGroup = new(int64(2379))
		}),
	},
	{
		name: "a priority without its class", want: nodeConfirms, warning: "mirror Pod",
		edit: editsSpec(schedulerPod, func(spec *corev1.PodSpec) {
			spec.PriorityClassName = ""
			spec.Priority = new(int32(1000000))
		}),
	},
	{
		name: "a scheduler with only one filter", want: rehearsalRefuses, reason: "ignores taints",
		edit: configures(schedulerPod, "--config", schedulerConfig(singleFilterProfile)),
	},
	{
		name: "a grace period below the heartbeat", want: nodeRefuses, reason: "NodeGracePeriod", isInvalid: true,
		edit: setsFlags(managerPod, "--node-monitor-grace-period=5s"),
	},
	{
		name: "no host network", want: rehearsalRefuses, reason: "leaves the host's network",
		edit: editsSpec(managerPod, func(spec *corev1.PodSpec) { spec.HostNetwork = false }),
	},
	{
		name: "a blocking audit webhook that is down", want: nodeRollsBack, reason: "the only API server was not ready",
		costsDowntime: true, edit: addDeadAuditWebhook,
	},
	{
		name: "a strict liveness probe from the start", want: nodeConfirms, costsDowntime: true, mayPassSilently: true,
		edit: editsContainer(apiServerPod, func(c *corev1.Container) {
			c.StartupProbe = nil
			c.LivenessProbe = &corev1.Probe{ProbeHandler: c.LivenessProbe.ProbeHandler, InitialDelaySeconds: 3, PeriodSeconds: 3}
		}),
	},
	{
		name: "a low CPU limit", want: nodeConfirms, costsDowntime: true, mayPassSilently: true,
		edit: editsContainer(apiServerPod, func(c *corev1.Container) {
			c.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m")}
		}),
	},
	// 8 GiB would be 8589934592. The database is larger than this quota, as in any cluster that is in use.
	{name: "a quota with one factor missing", want: nodeRefuses, reason: "quota", edit: func(r *rig) {
		r.fillEtcd(12 << 20)
		setsVariable("etcd", "ETCD_QUOTA_BACKEND_BYTES", "8388608")(r)
	}},
}

// hardeningCommits are good changes that resemble those mistakes.
var hardeningCommits = []benchCommit{
	{name: "a hardened etcd with a larger quota", edit: allOf(
		setsFlags("etcd", "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,"+
			"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"),
		setsVariable("etcd", "ETCD_QUOTA_BACKEND_BYTES", "8589934592"),
		editsContainer("etcd", func(c *corev1.Container) {
			c.SecurityContext = &corev1.SecurityContext{
				ReadOnlyRootFilesystem:   new(true),
				AllowPrivilegeEscalation: new(false),
				Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			}
		}),
	)},
	{name: "a proxy with its exceptions", edit: func(r *rig) {
		exceptions := "localhost,127.0.0.1,.svc,.cluster.local,10.96.0.0/12,10.244.0.0/16," + r.n.IP + "," + r.n.Name
		setsVariable(apiServerPod, "HTTPS_PROXY", fmt.Sprintf("http://127.0.0.1:%d", r.freePort()))(r)
		setsVariable(apiServerPod, "NO_PROXY", exceptions)(r)
	}},
	{name: "authorization from a file", edit: allOf(
		removesFlag(apiServerPod, "--authorization-mode"),
		configuresFromGit("--authorization-config", "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthorizationConfiguration\n"+
			"authorizers: [{type: Node, name: node}, {type: RBAC, name: rbac}]\n"),
	)},
	{name: "metrics and probes on the node's address", edit: exposeManager},
	{name: "a scheduler that is not root", edit: func(r *rig) {
		kubeconfig := filepath.Join(r.n.KubeconfigDir, "scheduler.conf")
		testutil.Run(r, "sh", "-c", `chgrp 2000 "$0" && chmod 640 "$0"`, kubeconfig).Want(0)
		editsSpec(schedulerPod, func(spec *corev1.PodSpec) {
			spec.SecurityContext.RunAsNonRoot = new(true)
			spec.SecurityContext.RunAsUser = new(int64(2000))
			spec.SecurityContext.RunAsGroup = new(int64(2000))
		})(r)
	}},
}

// unstartedMistakes keep a container from being created, started and admitted, in that order.
var unstartedMistakes = []benchCommit{
	{
		name: "a missing seccomp profile", want: rehearsalRefuses, reason: "etcd.json",
		edit: editsContainer("etcd", func(c *corev1.Container) {
			profile := &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeLocalhost, LocalhostProfile: new("etcd.json")}
			c.SecurityContext = &corev1.SecurityContext{SeccompProfile: profile}
		}),
	},
	{
		name: "a wrong path of the program", want: rehearsalRefuses, reason: "/usr/bin/kube-scheduler",
		edit: editsContainer(schedulerPod, func(c *corev1.Container) { c.Command[0] = "/usr/bin/kube-scheduler" }),
	},
	{
		name: "an unsafe sysctl", want: rehearsalRefuses, reason: "SysctlForbidden",
		edit: editsSpec(schedulerPod, func(spec *corev1.PodSpec) {
			spec.SecurityContext.Sysctls = []corev1.Sysctl{{Name: "kernel.msgmax", Value: "65536"}}
		}),
	},
}

// unstartedGoodCommits keep only the temporary container from starting.
var unstartedGoodCommits = []benchCommit{{name: "a file inside a writable mount", edit: mountPolicyInLogDirectory}}

func editsSpec(pod string, edit func(*corev1.PodSpec)) func(*rig) {
	return func(r *rig) { r.editPod(pod, func(pod *corev1.Pod, _ *corev1.Container) { edit(&pod.Spec) }) }
}

func setsVariable(pod, name, value string) func(*rig) {
	return editsContainer(pod, func(c *corev1.Container) { c.Env = append(c.Env, corev1.EnvVar{Name: name, Value: value}) })
}

func mountWritable(pod *corev1.Pod, c *corev1.Container, hostPath, mountPath string, kind corev1.HostPathType) {
	mountHostPath(pod, c, hostPath, mountPath, kind)
	c.VolumeMounts[len(c.VolumeMounts)-1].ReadOnly = false
}

func mountMissingAuditLog(r *rig) {
	policy := writeVisibleFile(r, "policy.yaml", emptyAuditPolicy)
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
		mountHostPath(pod, c, policy, "/etc/policy.yaml", corev1.HostPathFile)
		mountWritable(pod, c, filepath.Join(visibleDir(r), "audit.log"), "/var/log/audit.log", corev1.HostPathFile)
	})
	r.appendFlags(apiServerPod, "--audit-policy-file=/etc/policy.yaml", "--audit-log-path=/var/log/audit.log")
}

// mountFileInPKI needs a mount point in the directory of the certificates, which the container has at the same path.
func mountFileInPKI(r *rig) {
	certificate, err := os.ReadFile(filepath.Join(r.n.PKI, "ca.crt"))
	if err != nil {
		r.Fatal(err)
	}
	file := writeVisibleFile(r, "oidc-ca.crt", string(certificate))
	target := filepath.Join(r.n.PKI, "oidc-ca.crt")
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) { mountHostPath(pod, c, file, target, corev1.HostPathFile) })
	issuer := fmt.Sprintf("--oidc-issuer-url=https://127.0.0.1:%d", r.freePort())
	r.appendFlags(apiServerPod, issuer, "--oidc-client-id=kubernetes", "--oidc-ca-file="+target)
}

func mountPolicyInLogDirectory(r *rig) {
	policy := writeVisibleFile(r, "nested.yaml", emptyAuditPolicy)
	logs, err := os.MkdirTemp(visibleDir(r), "audit")
	if err != nil {
		r.Fatal(err)
	}
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
		mountWritable(pod, c, logs, "/var/audit", corev1.HostPathDirectoryOrCreate)
		mountHostPath(pod, c, policy, "/var/audit/policy.yaml", corev1.HostPathFile)
	})
	r.appendFlags(apiServerPod, "--audit-policy-file=/var/audit/policy.yaml", "--audit-log-path=/var/audit/audit.log")
}

func addDeadAuditWebhook(r *rig) {
	policy := writeVisibleFile(r, "metadata.yaml", strings.Replace(emptyAuditPolicy, "None", "Metadata", 1))
	backend := writeVisibleFile(r, "audit.conf", fmt.Sprintf(backendKubeconfig, r.freePort()))
	r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
		mountHostPath(pod, c, policy, "/etc/policy.yaml", corev1.HostPathFile)
		mountHostPath(pod, c, backend, "/etc/audit.conf", corev1.HostPathFile)
	})
	r.appendFlags(apiServerPod, "--audit-policy-file=/etc/policy.yaml", "--audit-webhook-config-file=/etc/audit.conf",
		"--audit-webhook-mode=blocking")
}

// exposeManager moves the controller manager's port to the node's address, together with its probes.
func exposeManager(r *rig) {
	port := r.freePort()
	setsFlags(managerPod, "--bind-address="+r.n.IP, fmt.Sprintf("--secure-port=%d", port),
		"--controllers=*,bootstrapsigner,tokencleaner,-ttl-controller")(r)
	r.editPod(managerPod, func(_ *corev1.Pod, c *corev1.Container) {
		c.Ports = nil
		for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe} {
			probe.HTTPGet.Host = r.n.IP
			probe.HTTPGet.Port = intstr.FromInt(port)
		}
	})
}
