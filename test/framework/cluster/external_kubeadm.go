package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/test/framework/node"
)

// This file follows https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/setup-ha-etcd-with-kubeadm/. It skips
// kubeadm's preflight checks and add-ons, which would pull images.

const (
	kubeletHeader = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
	// standaloneKubelet has no client CA, so nobody can list its Pods over HTTPS.
	standaloneKubelet = `authentication: {anonymous: {enabled: false}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
address: 127.0.0.1
containerRuntimeEndpoint: unix:///var/run/containerd/containerd.sock
staticPodPath: /etc/kubernetes/manifests
`
	// encryptionConfigPath is the file that ExternalOptions.EncryptsSecrets adds.
	encryptionConfigPath = "/etc/kubernetes/pki/encryption.yaml"
	encryptionConfig     = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{secretbox: {keys: [{name: first, secret: MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=}]}}]
`
)

// WriteCommand returns a shell command that writes a private file. The content must end with a newline.
func WriteCommand(path, content string) string {
	return "install -D -m 600 /dev/stdin " + path + " <<'END'\n" + content + "END\n"
}

func describeKubeadm(h *node.Host) string {
	return `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: ` + h.IP + `}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: ` + node.FormerKubernetes + "\n"
}

// describeMember returns kubeadm's configuration of an etcd host. The timeouts are doubled, because the members share one machine.
func (e *Installation) describeMember(h *node.Host) string {
	var members []string
	for _, member := range e.EtcdHosts {
		members = append(members, member.Name+"=https://"+member.IP+":2380")
	}
	_, tag, _ := strings.Cut(node.Etcd36, ":")
	return describeKubeadm(h) + fmt.Sprintf(`etcd:
  local:
    imageTag: %s
    extraArgs:
    - {name: initial-cluster, value: %q}
    - {name: initial-cluster-state, value: new}
    - {name: listen-client-urls, value: "https://%s:2379"}
    - {name: heartbeat-interval, value: "200"}
    - {name: election-timeout, value: "2000"}
`, tag, strings.Join(members, ","), h.IP)
}

// StartStandaloneKubelet configures and starts the kubelet of an etcd host.
func StartStandaloneKubelet(ctx context.Context, h *node.Host) error {
	const dir = "/etc/systemd/system/kubelet.service.d/"
	_, err := h.Shell(ctx, WriteCommand(dir+"kubelet.conf", kubeletHeader+standaloneKubelet+node.SharedKubeletSettings())+
		WriteCommand(dir+"20-etcd-service-manager.conf", "[Service]\nExecStart=\nExecStart=kubelet --config="+dir+"kubelet.conf\n")+
		"systemctl restart kubelet")
	return err
}

// issueEtcdCertificates gives an etcd host its certificates. Only the first host keeps the key of the CA.
func (e *Installation) issueEtcdCertificates(ctx context.Context, h *node.Host) error {
	const dir = "/etc/kubernetes/pki/etcd"
	commands := WriteCommand("kubeadm.yaml", e.describeMember(h)) +
		"for name in etcd-{ca,server,peer,healthcheck-client} apiserver-etcd-client; do kubeadm init phase certs $name --config kubeadm.yaml; done\n"
	if first := e.EtcdHosts[0]; h != first {
		commands = "mkdir -p " + dir + "; cp -p " + first.Path(dir) + "/ca.* " + dir + "\n" + commands + "rm " + dir + "/ca.key"
	}
	_, err := h.Shell(ctx, commands)
	return err
}

func (e *Installation) startEtcd(ctx context.Context) error {
	for _, h := range e.EtcdHosts {
		if err := e.issueEtcdCertificates(ctx, h); err != nil {
			return err
		}
	}
	return ForEach(e.EtcdHosts, func(h *node.Host) error {
		if _, err := h.Shell(ctx, "kubeadm init phase etcd local --config kubeadm.yaml"); err != nil {
			return err
		}
		if !e.topology.IsEtcdAService {
			return StartStandaloneKubelet(ctx, h)
		}
		_, err := h.Shell(ctx, `mv /etc/kubernetes/manifests/etcd.yaml .
echo ExecStart=etcd $(grep -o -e '--.*' etcd.yaml) > /etc/systemd/system/etcd.service
systemctl start etcd`)
		return err
	})
}

// describeExternalEtcd returns the part of the ClusterConfiguration that names the etcd hosts.
func (e *Installation) describeExternalEtcd() string {
	return fmt.Sprintf(`etcd:
  external:
    endpoints: ["https://%s:2379", "https://%s:2379", "https://%s:2379"]
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
`, e.EtcdHosts[0].IP, e.EtcdHosts[1].IP, e.EtcdHosts[2].IP)
}

// copyEtcdCredentials gives the first control-plane node its client certificate for etcd.
func (e *Installation) copyEtcdCredentials(ctx context.Context) error {
	_, err := e.ControlPlanes[0].Shell(ctx, "cd "+e.EtcdHosts[0].Path("/etc")+"; cp -p --parents kubernetes/pki/{etcd/ca.crt,apiserver-etcd-client.*} /etc")
	return err
}

func (e *Installation) startControlPlane(ctx context.Context) error {
	config := "controlPlaneEndpoint: " + e.Switch.IP + ":6443\n" + e.describeExternalEtcd()
	var writeKeys string
	if e.topology.EncryptsSecrets {
		config += "apiServer: {extraArgs: [{name: encryption-provider-config, value: " + encryptionConfigPath + "}]}\n"
		writeKeys = WriteCommand(encryptionConfigPath, encryptionConfig)
	}
	return e.initAndJoin(ctx, writeKeys, config)
}
