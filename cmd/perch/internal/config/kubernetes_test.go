package config

import (
	"strings"
	"testing"
)

func TestKubernetes_KubeletIdentityFollowsTheKubelet(t *testing.T) {
	tests := []struct {
		name, flags, kubeletFile, setting string
		wantKubeconfig                    string
		wantRotation                      bool
	}{
		{name: "kubeadm's defaults", kubeletFile: "rotateCertificates: true\n", wantKubeconfig: "/etc/kubernetes/kubelet.conf", wantRotation: true},
		{name: "flags", flags: "--kubeconfig=/k/config --rotate-certificates", wantKubeconfig: "/k/config", wantRotation: true},
		{name: "a flag disables rotation", flags: "--rotate-certificates=false", kubeletFile: "rotateCertificates: true\n", wantKubeconfig: "/etc/kubernetes/kubelet.conf"},
		{name: "the setting overrides the flag", flags: "--kubeconfig=/k/config", setting: ", kubeconfig: /mine", wantKubeconfig: "/mine"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			files := map[string]string{"flags": `A="` + test.flags + `"`, "kubelet.yaml": "staticPodPath: /manifests\n" + test.kubeletFile}
			c, _, err := loadWith(t, "source: {url: /x}\nkubernetes: {identity: kubelet}\n"+
				`kubelet: {config: FILES/kubelet.yaml, flags: ["FILES/flags"], healthz: "http://127.0.0.1:1/healthz"`+test.setting+"}\n", files)
			if err != nil {
				t.Fatal(err)
			}
			if c.Kubernetes.Coordination != CoordinationRequired {
				t.Errorf("coordination = %q, want %q", c.Kubernetes.Coordination, CoordinationRequired)
			}
			if c.Kubelet.KubeconfigPath != test.wantKubeconfig || c.Kubelet.RotatesCertificates != test.wantRotation {
				t.Errorf("kubeconfig = %s and rotation = %t, want %s and %t", c.Kubelet.KubeconfigPath, c.Kubelet.RotatesCertificates, test.wantKubeconfig, test.wantRotation)
			}
		})
	}
}

func TestKubernetes_RejectsInvalidSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"identity: Kubelet":                                           `kubernetes.identity: must be "kubelet", got "Kubelet"`,
		"identity: kubelet, kubeconfig: /k":                           "kubernetes.kubeconfig: must not be set together with kubernetes.identity",
		"kubeconfig: /k, servers: ['https://a']":                      "kubernetes.servers: requires kubernetes.identity: kubelet",
		"identity: kubelet, servers: ['https://a', 'http://b']":       "kubernetes.servers[1]: must be a URL",
		"identity: kubelet, servers: ['192.0.2.1:6443']":              "kubernetes.servers[0]: must be a URL",
		"identity: kubelet, servers: ['https://admin:hunter2@a:443']": "kubernetes.servers[0]: must be a URL",
	} {
		t.Run(settings, func(t *testing.T) {
			_, _, err := loadWith(t, "source: {url: /x}\nkubernetes: {"+settings+"}\n", nil)
			if err == nil || !strings.Contains(err.Error(), "line 4: "+want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("error = %v, want %q", err, want)
			}
		})
	}
}
