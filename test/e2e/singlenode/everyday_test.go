//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

const everydayPage = "docs/everyday-changes.md"

// TestEverydayChanges_AreConfirmed commits each change in the manual to a repository from perch init. Only the addresses of
// other services, etcd's port, the directory of the audit log, and the image and the kubeconfig of kube-vip, are replaced.
func TestEverydayChanges_AreConfirmed(t *testing.T) {
	sops, err := built.Sops()
	if err != nil {
		t.Fatal(err)
	}
	r, clone := startEverydayNode(t)
	metricsPort := strconv.Itoa(r.n.Ports.EtcdMetrics)
	auditDir := filepath.Join(r.n.Dir, "audit")
	local := strings.NewReplacer("login.example.com", "127.0.0.1:1", "audit.example.com", "127.0.0.1:1",
		"ghcr.io/kube-vip/kube-vip:v1.2.1", node.App1, "{path: /etc/kubernetes/admin.conf}", "{path: "+r.n.Kubeconfig+"}",
		":2381", ":"+metricsPort, "/var/log/kubernetes/audit", auditDir,
		// The audit policy has started this list.
		"+configMapGenerator:\n+- {name: admission", "+- {name: admission",
		"+configMapGenerator:\n+- {name: authentication", "+- {name: authentication")
	environment := "export KUBECONFIG=" + r.n.Kubeconfig + " PATH=$PATH:" + filepath.Dir(sops) + "\n"
	for _, change := range []struct{ name, heading, pod, argument string }{
		{"Flag", "Add a flag", "kube-apiserver", "--event-ttl=2h"},
		{"ExistingFlag", "Change a flag", "kube-controller-manager", "--bind-address=0.0.0.0"},
		{"EtcdFlag", "Change a flag of etcd", "etcd", "--quota-backend-bytes=4294967296"},
		{"EtcdMetrics", "Let Prometheus reach etcd's metrics", "etcd",
			"--listen-metrics-urls=http://127.0.0.1:" + metricsPort + ",http://" + r.n.IP + ":" + metricsPort},
		{"Audit", "Add an audit policy", "kube-apiserver", "--audit-log-path=-"},
		{"AuditFile", "Write the audit log to a file", "kube-apiserver", "--audit-log-path=/var/log/audit/audit.log"},
		{"PodSecurity", "Set a default for Pod Security", "kube-apiserver",
			"--admission-control-config-file=/etc/kubernetes/admission/config.yaml"},
		{"CipherSuites", "Limit the cipher suites", "kube-apiserver",
			"--tls-cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256," +
				"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"},
		{"OIDC", "Log in with OIDC", "kube-apiserver", "--authentication-config=/etc/kubernetes/authentication/config.yaml"},
		{"Secret", "Add a Secret", "kube-apiserver", "--audit-webhook-config-file=/etc/kubernetes/webhook/kubeconfig"},
		{"Pod", "Add another Pod", "kube-vip", "manager"},
	} {
		r.sub(change.name, func(r *rig) {
			r.start()
			clone.ApplyDiff(local.Replace(manual.Blocks(r.T, everydayPage, change.heading, "diff")[0]))
			commands := slices.Concat(manual.Blocks(r.T, everydayPage, change.heading, "sh"), manual.Blocks(r.T, everydayPage, "Push a change", "sh"))
			r.runInClone(clone, environment+strings.Join(commands, ""))
			hasArgument := func(c corev1.Container) bool {
				return slices.Contains(slices.Concat(c.Command, c.Args), change.argument)
			}
			if containers := r.pods()[change.pod].Spec.Containers; !r.confirmed(clone.Head()) || !slices.ContainsFunc(containers, hasArgument) {
				r.Errorf("the node does not run %s with %s: %+v", change.pod, change.argument, r.status())
			}
		})
	}
	metrics := r.runTool("", "curl", "-fsS", "--noproxy", "*", "http://"+r.n.IP+":"+metricsPort+"/metrics")
	if !strings.Contains(metrics, "etcd_server_has_leader 1") {
		t.Errorf("the node's address serves no metrics of etcd:\n%s", metrics)
	}
	r.wantPodSecurityDefault()
	if log, err := os.ReadFile(filepath.Join(auditDir, "audit.log")); err != nil || !strings.Contains(string(log), `"verb":"create"`) {
		t.Errorf("the audit log on the node records no request (error: %v)", err)
	}
}

// wantPodSecurityDefault checks that the API server admits a Pod on the host's network only in the exempt namespace.
func (r *rig) wantPodSecurityDefault() {
	r.Helper()
	pod := corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: "app", Image: node.App1}}}}
	pod.Name = "host-network"
	if err := r.n.APICreate(r.Context(), "/api/v1/namespaces/kube-system/pods?dryRun=All", pod); err != nil {
		r.Errorf("the exempt namespace rejects the Pod: %v", err)
	}
	err := r.n.APICreate(r.Context(), "/api/v1/namespaces/default/pods?dryRun=All", pod)
	if err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
		r.Errorf("got the error %v in the default namespace, want a violation of Pod Security", err)
	}
}

// startEverydayNode adopts a kubeadm node with perch init and perch setup, and returns a clone of its repository.
func startEverydayNode(t *testing.T) (*rig, *gittest.Repo) {
	t.Helper()
	r := newRig(t, node.Options{Name: "everyday"})
	if _, err := r.n.MountVolumes(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.runsWhatKubeadmWrote(func(manifest []byte) []byte {
		return []byte(strings.Replace(string(manifest), "    - kube-apiserver\n", "    - kube-apiserver\n    - --shutdown-watch-termination-grace-period=2s\n", 1))
	})
	clone := r.cloneRepository()
	key := filepath.Join(t.TempDir(), "age.txt")
	r.runTool("", "age-keygen", "-o", key)
	r.runInClone(clone, "perch init . --from everyday="+r.n.ManifestDir+" && git add -A && git commit -qm Adopt && git push -q origin HEAD:main")
	clone.Write(".sops.yaml", "creation_rules: [{age: "+strings.TrimSpace(r.runTool("", "age-keygen", "-y", key))+"}]\n")
	r.runInClone(clone, "perch setup --url "+r.git.url+" --identity-file "+key+" --config "+r.config+" --kubeconfig "+r.n.Kubeconfig)
	return r, clone
}
