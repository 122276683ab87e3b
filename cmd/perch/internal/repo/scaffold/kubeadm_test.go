package scaffold

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

func TestGenerateKubeadmConfig_ReadsEveryFormOfFlag(t *testing.T) {
	for name, test := range map[string]struct {
		command string
		want    string
		omitted []string
	}{
		"a short flag is not the value of the previous flag": {
			command: "[kube-scheduler, --config=/a, -v=2]",
			want:    "scheduler:\n  extraArgs:\n  - name: config\n    value: /a\n  - name: v\n    value: \"2\"\n",
		},
		"a value may be a separate word, and underscores equal hyphens": {
			command: "[kube-scheduler, --leader_elect, --config, /a]",
			want:    "scheduler:\n  extraArgs:\n  - name: config\n    value: /a\n",
		},
		"the options of a shell are not flags of the program": {
			command: "[sh, -c, exec kube-scheduler --config=/a]",
			omitted: []string{"kube-scheduler --config: is set in a script"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, set := pods(t, "cp-1", map[string]string{"a.yaml": podWith("    command: " + test.command + "\n")})
			if got, err := GenerateKubeadmConfig("cp-1", set); err != nil || string(got) != test.want {
				t.Errorf("got\n%s\nwant\n%s\nerror %v", got, test.want, err)
			}
			if got := ListKubeadmOmissions("cp-1", set); !slices.Equal(got, test.omitted) {
				t.Errorf("omitted %q, want %q", got, test.omitted)
			}
		})
	}
}

func TestKubeadmGetsFlagsInEveryForm(t *testing.T) {
	c := corev1.Container{Command: []string{"kube-apiserver", "--allow-privileged", "--event-ttl", "2h", "--profiling"}, Args: []string{"--v=3", "--secure-port", "6443"}}
	got := findExtraArgs(c, kubeadmFlags[controlplane.APIServer], defaultPKIDir, func(string) bool { return false })
	if want := []kubeadmArg{{"event-ttl", "2h"}, {"profiling", "true"}, {"v", "3"}}; !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// Those manifests were written by kubeadm, by the ClusterConfiguration in testdata/kubeadm/generate.sh.
func TestKubeadmConfigurationHasWhatDiffersFromItsDefaults(t *testing.T) {
	for cluster, want := range map[string]string{"1.35": "", "1.36": "", "1.37": "", "1.37-ipv6": `apiServer:
  extraArgs:
  - name: audit-log-path
    value: /var/log/kubernetes/audit.log
  - name: audit-policy-file
    value: /etc/kubernetes/audit/policy.yaml
  - name: encryption-provider-config
    value: /etc/kubernetes/enc/enc.yaml
  - name: service-account-issuer
    value: https://issuer.example.com
  - name: service-account-issuer
    value: https://kubernetes.default.svc.cluster.local
  extraEnvs:
  - name: GOMEMLIMIT
    value: 2GiB
  extraVolumes:
  - hostPath: /etc/kubernetes/audit
    mountPath: /etc/kubernetes/audit
    name: audit
    pathType: DirectoryOrCreate
    readOnly: true
  - hostPath: /var/log/kubernetes
    mountPath: /var/log/kubernetes
    name: audit-log
    pathType: DirectoryOrCreate
  - hostPath: /etc/kubernetes/enc
    mountPath: /etc/kubernetes/enc
    name: enc
    readOnly: true
controllerManager:
  extraArgs:
  - name: bind-address
    value: '::'
  - name: node-cidr-mask-size-ipv6
    value: "64"
`} {
		for _, node := range nodes() {
			got, err := GenerateKubeadmConfig(node, manifestsIn(t, filepath.Join("testdata/kubeadm", cluster, node), node))
			if err != nil || string(got) != want {
				t.Errorf("%s %s: error %v, got\n%s", cluster, node, err, got)
			}
		}
	}
}

// A cluster may keep its certificates elsewhere, as its ClusterConfiguration says already.
func TestKubeadmConfigurationOmitsItsCertificatesFolder(t *testing.T) {
	set := manifestsIn(t, "testdata/kubeadm/1.37/cp-1", "cp-1")
	for i, m := range set {
		moved, err := render.Parse(m.File, []byte(strings.ReplaceAll(string(m.Data), "/etc/kubernetes/pki", "/srv/pki")))
		if err != nil {
			t.Fatal(err)
		}
		set[i] = moved
	}
	if got, err := GenerateKubeadmConfig("cp-1", set); err != nil || len(got) > 0 {
		t.Errorf("error %v, got\n%s", err, got)
	}
}

func TestListKubeadmOmissions_NamesFlagsAndVolumes(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	if got := ListKubeadmOmissions("cp-1", f.render("cp-1")); len(got) > 0 {
		t.Errorf("kubeadm's own manifests have %q", got)
	}
	f = newCustomizedFleet(t, "1.37")
	f.replace("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --master=https://192.0.2.11:6443\n")
	want := []string{
		"kube-apiserver --audit-policy-file: refers to a file from a ConfigMap or Secret",
		"kube-apiserver --encryption-provider-config: refers to a file from a ConfigMap or Secret",
		"kube-apiserver volume audit: is a ConfigMap or Secret",
		"kube-apiserver volume encryption: is a ConfigMap or Secret",
		"kube-scheduler --master: contains this node's name or address",
	}
	if got := ListKubeadmOmissions("cp-1", f.render("cp-1")); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
