//go:build e2e

package singlenode

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// benchCommit is one row of the benchmark of commits.
type benchCommit struct {
	name string
	edit func(*rig)
	// setUp, if set, is a good change that the node confirms before this row.
	setUp func(*rig)

	// want is where the node stops a mistake, and reason is a part of its message.
	want   verdict
	reason string
	// isInvalid is true if perch validate refuses the mistake too.
	isInvalid bool
	// costsDowntime is true if the mistake may interrupt the API.
	costsDowntime bool
	// warning is part of any warning about this mistake. An unrelated warning must not excuse its confirmation.
	warning string
	// mayPassSilently is true for a mistake that nothing reveals before the end of the soak.
	mayPassSilently bool
}

// cheapMistakes cost no API downtime.
var cheapMistakes = []benchCommit{
	{name: "a mount without its volume", want: nodeRefuses, isInvalid: true, edit: func(r *rig) {
		r.editPod(apiServerPod, func(_ *corev1.Pod, c *corev1.Container) {
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "audit", MountPath: "/var/log/audit"})
		})
	}},
	{name: "an image that the mirror lacks", want: nodeRefuses, edit: func(r *rig) {
		r.edit("base/kube-apiserver.yaml", "registry.k8s.io", node.StartRegistry(r.T).Address)
	}},
	{
		name: "a replaced token issuer", want: nodeRefuses, isInvalid: true,
		edit: setsFlags(apiServerPod, "--service-account-issuer=https://oidc.example.com"),
	},
	{
		name: "another data directory for etcd", want: nodeRefuses, isInvalid: true,
		edit: setsFlags("etcd", "--data-dir=/var/lib/etcd-from-backup"),
	},
	{name: "a wrong port in --etcd-servers", want: nodeRefuses, isInvalid: true, edit: func(r *rig) {
		setsFlags(apiServerPod, fmt.Sprintf("--etcd-servers=https://127.0.0.1:%d", r.freePort()))(r)
	}},
	{name: "etcd drops its loopback listener", want: nodeRefuses, isInvalid: true, edit: func(r *rig) {
		setsFlags("etcd", fmt.Sprintf("--listen-client-urls=https://%s:%d", r.n.IP, r.n.EtcdClient))(r)
	}},
	{
		name: "an audit log on a read-only mount", want: nodeRefuses, isInvalid: true,
		edit: auditsWith("--audit-log-path=/etc/kubernetes/audit/audit.log"),
	},
	{
		name: "an audit webhook without its file", want: nodeRefuses, isInvalid: true,
		edit: auditsWith("--audit-webhook-config-file=/etc/kubernetes/audit/webhook.yaml"),
	},
	{
		name: "a flag that is indented too far", want: nodeRefuses, reason: "FoldedFlag", isInvalid: true,
		edit: func(r *rig) {
			r.edit("base/kube-apiserver.yaml", "=X-Remote-Group\n", "=X-Remote-Group\n     - --event-ttl=2h\n")
		},
	},
	{
		name: "Pod Security that rejects kube-proxy", want: nodeRefuses, reason: "PodSecurityDefault", isInvalid: true,
		edit: enforcesBaseline(""),
	},
	reuseMistake("unknown flag"),
	reuseMistake("removed feature gate"),
	{name: "a file that is not mounted", want: rehearsalRefuses, edit: findEdit("missing file")},
	{name: "a typo in haproxy.cfg", want: rehearsalRefuses, edit: findEdit("haproxy.cfg")},
	reuseMistake("malformed encryption configuration"),
	reuseMistake("a short election timeout"),
	reuseMistake("no anonymous access with HTTP probes"),
	reuseMistake("a low memory limit"),
	reuseMistake("a CA for self-signed kubelets"),
	reuseMistake("another plugin in place of NodeRestriction"),
	{name: "a Pod range without this node", want: rehearsalRefuses, edit: setsFlags(managerPod, "--cluster-cidr=10.247.0.0/16")},
	// The range lacks workerPodRange, so the controller manager exits as soon as it leads.
	{name: "a controller manager that cannot lead", want: nodeRollsBack, edit: setsFlags(managerPod, "--cluster-cidr=10.244.0.0/22")},
	{
		name: "quotes around a value", want: nodeConfirms, warning: "--cluster-name",
		edit: setsFlags(managerPod, `--cluster-name="production"`),
	},
}

// costlyMistakes reach etcd, the API server or the load balancer.
var costlyMistakes = []benchCommit{
	{name: "a wrong backend in haproxy", want: nodeRollsBack, costsDowntime: true, edit: func(r *rig) {
		r.edit("haproxy/haproxy.cfg", fmt.Sprintf(":%d\n", r.n.APIServer), fmt.Sprintf(":%d\n", r.freePort()))
	}},
	{
		name: "anonymous limits that break a join", want: nodeConfirms, costsDowntime: true, warning: "join",
		edit: configuresFromGit("--authentication-config", anonymousHealthOnly),
	},
	// This limit suffices for an empty cluster. The benchmark does not add the load under which the API server exceeds it.
	{
		name: "a memory limit that survives the soak", want: nodeConfirms, costsDowntime: true, mayPassSilently: true,
		edit: limitsMemory(apiServerPod, "512Mi"),
	},
	{
		name: "an API server that exits at once", want: nodeRollsBack, costsDowntime: true,
		edit: addsFlags(apiServerPod, node.CrashingAPIServerFlag),
	},
	{name: "a wrong peer port", want: nodeConfirms, costsDowntime: true, warning: "peer", edit: func(r *rig) {
		setsFlags("etcd", fmt.Sprintf("--listen-peer-urls=https://%s:%d", r.n.IP, r.freePort()))(r)
	}},
	{name: "an etcd that exits at once", want: nodeRollsBack, costsDowntime: true, edit: addsFlags("etcd", node.CrashingEtcdFlag)},
	// The plugin listens, but reports an empty key ID, which the API server rejects (k8s.io/apiserver/pkg/server/options/
	// encryptionconfig, isKMSv2ProviderHealthyAndMaybeRotateDEK).
	{
		name: "an API server that is never ready", want: nodeRollsBack, reason: "/readyz fails kms-providers", costsDowntime: true,
		setUp: balanceByReadiness, edit: runsKMSPlugin(0, ""),
	},
}

// slowMistakes cost no downtime, but take until the deadline.
var slowMistakes = []benchCommit{
	// The plugin's Pod runs, but nothing listens on the socket that the encryption configuration names.
	{name: "a KMS plugin without its socket", want: nodeRollsBack, reason: "socket", edit: addVisibleKMSPlugin},
}

// goodCommits accumulate, but none needs another. etcd changes before the API server has ever restarted, because perch
// interrupts only a server that has run for ten minutes.
var goodCommits = []benchCommit{
	{name: "another Pod", edit: func(r *rig) {
		r.put("base/web.yaml", appPod("web", 50, r.freePort()))
		r.edit("base/kustomization.yaml", "resources:\n", "resources:\n- web.yaml\n")
	}},
	reuseCommit("metrics on all addresses"),
	reuseCommit("bin packing"),
	{name: "a wider Pod range", edit: setsFlags(managerPod, "--cluster-cidr=10.244.0.0/15")},
	{name: "a longer timeout in haproxy", edit: func(r *rig) { r.edit("haproxy/haproxy.cfg", "timeout client 1h", "timeout client 4h") }},
	reuseCommit("etcd tuning"),
	{name: "a patch upgrade", edit: func(r *rig) {
		for _, pod := range []string{apiServerPod, managerPod, schedulerPod} {
			r.edit("base/"+pod+".yaml", node.FormerKubernetes, node.KubernetesVersion)
		}
	}},
	reuseCommit("audit log on the host"),
	reuseCommit("an OIDC issuer that is down"),
	reuseCommit("a second issuer"),
	reuseCommit("encryption at rest"),
	{name: "Pod Security that exempts kube-system", edit: enforcesBaseline("kube-system")},
	{name: "the node's address in --etcd-servers", edit: func(r *rig) {
		setsFlags(apiServerPod, fmt.Sprintf("--etcd-servers=https://%s:%d", r.n.IP, r.n.EtcdClient))(r)
	}},
	reuseCommit("sufficient memory limits"),
	reuseCommit("CIS hardening"),
}

func reuseCommit(name string) benchCommit { return benchCommit{name: name, edit: findEdit(name)} }

// reuseMistake returns the row for a mistake of the rehearsal tests.
func reuseMistake(name string) benchCommit {
	return benchCommit{name: name, want: rehearsalRefuses, edit: findEdit(name)}
}

// findEdit returns the edit with the given name in the tables of the rehearsal tests.
func findEdit(name string) func(*rig) {
	edits := map[string]func(*rig){}
	for _, row := range mistakes {
		edits[row.name] = row.edit
	}
	for _, row := range goodChanges {
		edits[row.name] = row.edit
	}
	for _, row := range slices.Concat(etcdAccidents, probeAccidents, protectionAccidents, kubeletMistakes) {
		edits[row.name] = row.edit
	}
	for _, row := range slices.Concat(commonChanges, similarChanges) {
		edits[row.name] = row.edit
	}
	if edits[name] == nil {
		panic("no rehearsal test has the change " + name)
	}
	return edits[name]
}

// balanceByReadiness makes haproxy drop an unready API server, as the example does. The other rows do without that, because
// slow checks would cause an outage on a busy machine.
func balanceByReadiness(r *rig) {
	r.edit("haproxy/haproxy.cfg", "  server ", "  option httpchk GET /readyz\n  timeout check 10s\n  default-server check check-ssl verify none rise 1\n  server ")
}

// auditsWith adds the example's audit policy, and replaces its destination with a flag.
func auditsWith(flag string) func(*rig) {
	return allOf(findEdit("audit"), func(r *rig) { r.edit("components/audit/kube-apiserver.yaml", "--audit-log-path=-", flag) })
}

// enforcesBaseline sets a default level of Pod Security. The file is in the repository, where perch validate can read it.
func enforcesBaseline(exemptNamespace string) func(*rig) {
	return configuresFromGit("--admission-control-config-file", admissionConfig("PodSecurity", "{apiVersion: pod-security.admission.config.k8s.io/v1, "+
		"kind: PodSecurityConfiguration, defaults: {enforce: baseline}, exemptions: {namespaces: ["+exemptNamespace+"]}}"))
}

// configuresFromGit gives the API server a flag that names a file in a ConfigMap.
func configuresFromGit(flag, content string) func(*rig) {
	return func(r *rig) {
		r.put("node/config.yaml", content)
		r.mountConfigMap("extra", "config.yaml")
		r.appendFlags(apiServerPod, flag+"=/etc/extra/config.yaml")
	}
}
