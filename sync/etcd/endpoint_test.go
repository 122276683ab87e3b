package etcd

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
)

// etcdPod is one with these words as its command, and /pki of the container at pki of the host.
func etcdPod(pki string, words ...string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "etcd", Namespace: "kube-system"}, Spec: corev1.PodSpec{
		HostNetwork: true,
		Containers: []corev1.Container{{Name: "etcd", Image: "registry.k8s.io/etcd:3.7.3-0", Command: words,
			VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/"}, {Name: "certs", MountPath: "/pki/"}, {Name: "made", MountPath: "/pki/made"}}}},
		Volumes: []corev1.Volume{
			{Name: "data", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/var/lib/etcd"}}},
			{Name: "certs", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: pki}}},
			{Name: "made", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
		},
	}}
}

func TestTheEndpointIsFoundInThePod(t *testing.T) {
	for name, tt := range map[string]struct {
		words string
		edit  func(*corev1.Pod)
		want  string
		fails string
	}{
		"kubeadm's, loopback before others": {words: "etcd --listen-client-urls=http://10.0.0.1:2379,http://127.0.0.1:2379", want: "http://127.0.0.1:2379"},
		"two words":                         {words: "etcd --client-cert-auth --listen-client-urls http://10.0.0.1:2379,http://127.0.0.1:2379 --name x", want: "http://127.0.0.1:2379"},
		"one dash":                          {words: "etcd -listen-client-urls=http://127.0.0.1:2379", want: "http://127.0.0.1:2379"},
		"in a shell": {words: "sh", want: "http://127.0.0.1:5",
			edit: func(p *corev1.Pod) {
				p.Spec.Containers[0].Command = []string{"sh", "-c", "etcdctl --endpoints=http://127.0.0.1:6 status\nexec etcd --listen-client-urls=http://127.0.0.1:5"}
			}},
		"every address":                   {words: "etcd --listen-client-urls=http://0.0.0.0:2379", want: "http://127.0.0.1:2379"},
		"every address of both kinds":     {words: "etcd --listen-client-urls=http://[::]:2379", want: "http://[::1]:2379"},
		"none on loopback":                {words: "etcd --listen-client-urls=http://10.0.0.1:2379", want: "http://10.0.0.1:2379"},
		"only what it advertises":         {words: "etcd --advertise-client-urls=http://10.0.0.1:2379", want: "http://10.0.0.1:2379"},
		"a variable beside loopback":      {words: "etcd --listen-client-urls=http://$(HOST_IP):2379,http://127.0.0.1:2379", want: "http://127.0.0.1:2379"},
		"a variable that only it knows":   {words: "etcd --listen-client-urls=http://$(HOST_IP):2379", fails: "only the kubelet can resolve"},
		"a script whose flags are hidden": {words: "/start.sh", fails: "runs /start.sh, whose flags cannot be determined; set etcd.endpoint"},
		"a variable that is given": {words: "etcd --listen-client-urls=http://$(IP):2379", want: "http://10.0.0.7:2379",
			edit: func(p *corev1.Pod) { p.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "IP", Value: "10.0.0.7"}} }},
		"by the environment": {words: "etcd", want: "http://127.0.0.1:1",
			edit: func(p *corev1.Pod) {
				p.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "ETCD_LISTEN_CLIENT_URLS", Value: "http://127.0.0.1:1"}}
			}},
		"the flag before the environment": {words: "etcd --listen-client-urls=http://127.0.0.1:2", want: "http://127.0.0.1:2",
			edit: func(p *corev1.Pod) {
				p.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "ETCD_LISTEN_CLIENT_URLS", Value: "http://127.0.0.1:1"}}
			}},
		"in the arguments": {words: "etcd", want: "http://127.0.0.1:3", edit: func(p *corev1.Pod) { p.Spec.Containers[0].Args = []string{"--listen-client-urls=http://127.0.0.1:3"} }},
		"beside another container": {words: "etcd --listen-client-urls=http://127.0.0.1:4", want: "http://127.0.0.1:4",
			edit: func(p *corev1.Pod) {
				p.Spec.Containers = append([]corev1.Container{{Name: "proxy", Command: []string{"proxy", "--listen-client-urls=http://127.0.0.1:9"}}}, p.Spec.Containers...)
			}},
		"two containers, neither etcd": {words: "x", fails: "rename the container to etcd", edit: func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{{Name: "a", Image: "a"}, {Name: "b", Image: "b"}}
		}},
		"nothing said, by its own default": {words: "etcd", want: "http://localhost:2379"},
		"a file of settings":               {words: "etcd --config-file=/etc/etcd.yaml", fails: "--config-file"},
		"a network of its own": {words: "etcd --listen-client-urls=http://127.0.0.1:2379", fails: "spec.hostNetwork",
			edit: func(p *corev1.Pod) { p.Spec.HostNetwork = false }},
		"a socket": {words: "etcd --listen-client-urls=unix:///run/etcd.sock", fails: "must start with http:// or https://"},
		"no port":  {words: "etcd --listen-client-urls=http://127.0.0.1", fails: "must include a host and a port"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := etcdPod("/none", strings.Fields(tt.words)...)
			if tt.edit != nil {
				tt.edit(pod)
			}
			a, err := New(Config{}).locateMember(pod)
			if a.endpoint != tt.want || (err != nil) != (tt.fails != "") || err != nil && !strings.Contains(err.Error(), tt.fails) {
				t.Errorf("got %q, %v", a.endpoint, err)
			}
			if tt.fails == "" || tt.edit != nil && len(pod.Spec.Containers) == 2 {
				return
			}
			a, err = New(Config{Endpoint: "http://127.0.0.1:7"}).locateMember(pod)
			if err != nil || a.endpoint != "http://127.0.0.1:7" {
				t.Errorf("although it is configured: %q, %v", a.endpoint, err)
			}
		})
	}
}

// pair makes NAME.crt and NAME.key, signed by themselves.
func pair(t *testing.T, dir, name string) {
	t.Helper()
	if err := certtest.New(certtest.Leaf(name), nil).WriteFiles(filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
}

func TestTheCertificatesAreFound(t *testing.T) {
	dir := t.TempDir()
	pair(t, dir, "ca")
	pair(t, dir, "server")
	pair(t, dir, "other")
	const flags = "etcd --listen-client-urls=https://127.0.0.1:2379 --client-cert-auth=true --trusted-ca-file=/pki/ca.crt --cert-file=/pki/server.crt --key-file=/pki/server.key"
	who := func(c Config, flags string) string {
		a, err := New(c).locateMember(etcdPod(dir, strings.Fields(flags)...))
		if err != nil {
			return err.Error()
		}
		if len(a.dialer.certificates) == 0 {
			return "nobody"
		}
		return a.dialer.certificates[0].Leaf.Subject.CommonName
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	wants := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	wants(who(Config{}, flags), "server")
	wants(who(Config{ClientCertificate: at("other.crt"), ClientKey: at("other.key")}, flags), "other")
	wants(who(Config{ClientCertificate: at("other.crt"), ClientKey: at("server.key")}, flags), "etcd.clientCertificate")
	wants(who(Config{ClientCertificate: at("other.crt")}, flags), "etcd.clientKey")
	pair(t, dir, "healthcheck-client")
	wants(who(Config{}, flags), "healthcheck-client")
	wants(who(Config{}, strings.ReplaceAll(flags, "ca.crt", "gone.crt")), "gone.crt: no such file or directory; to use another file, set etcd.certificateAuthority")
	wants(who(Config{}, strings.ReplaceAll(flags, "ca.crt", "ca.key")), "no certificate found in")
	wants(who(Config{}, strings.ReplaceAll(flags, "--trusted-ca-file", "--other")), "--trusted-ca-file: path is not set; set etcd.certificateAuthority")
	wants(who(Config{}, strings.ReplaceAll(flags, "--cert-file", "--other")), "set etcd.clientCertificate")
	wants(who(Config{CertificateAuthority: at("ca.crt")}, strings.ReplaceAll(flags, "--trusted-ca-file", "--other")), "healthcheck-client")
	wants(who(Config{}, "etcd --listen-client-urls=https://127.0.0.1:2379 --trusted-ca-file=/pki/ca.crt"), "nobody")
	wants(who(Config{}, "etcd --listen-client-urls=http://127.0.0.1:2379 --trusted-ca-file=/pki/gone.crt"), "nobody")
}

func TestKubeadmsPodIsRead(t *testing.T) {
	text, err := os.ReadFile("../../examples/testdata/cp-1/etcd.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var pod corev1.Pod
	if err := yaml.Unmarshal(text, &pod); err != nil {
		t.Fatal(err)
	}
	_, err = New(Config{}).locateMember(&pod)
	if err == nil || !strings.Contains(err.Error(), "/etc/kubernetes/pki/etcd/ca.crt") {
		t.Errorf("got %v", err)
	}
}

func TestTheNodesOwnAddressIsFound(t *testing.T) {
	listener, address := listenOnTheNode(t)
	defer listener.Close() //nolint:errcheck // of a test
	_, port, _ := net.SplitHostPort(address)
	pod := etcdPod("/none", "etcd", "--listen-client-urls=http://$(IP):"+port)
	pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "IP", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.hostIP"}}}}
	if a, err := New(Config{}).locateMember(pod); err != nil || a.endpoint != "http://"+address {
		t.Errorf("got %q, %v; want %s", a.endpoint, err, address)
	}
}

// listenOnTheNode listens at one of this machine's addresses that is not loopback.
func listenOnTheNode(t *testing.T) (net.Listener, string) {
	t.Helper()
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		if ip, is := address.(*net.IPNet); is && ip.IP.IsGlobalUnicast() {
			if listener, err := net.Listen("tcp", net.JoinHostPort(ip.IP.String(), "0")); err == nil {
				return listener, listener.Addr().String()
			}
		}
	}
	t.Skip("this machine has no address but loopback")
	return nil, ""
}

// A member that is healthy and asked in the wrong way must not be ended.
func TestAMemberThatSpeaksTLSIsNotSaidToHang(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	_, err := New(Config{Endpoint: "http" + strings.TrimPrefix(server.URL, "https")}).CheckRestart(t.Context(), etcdPod("/none", "etcd"), nil)
	if err == nil || !strings.Contains(err.Error(), "uses TLS") || strings.Contains(err.Error(), "stop it") {
		t.Errorf("got %v", err)
	}
}

func TestTheMemberIsAskedAndNotItsBackup(t *testing.T) {
	of := func(name string, words ...string) render.Manifest {
		pod := etcdPod("/none", words...)
		return render.Manifest{Name: name, Pod: pod}
	}
	set := render.Manifests{of("backup", "etcdctl", "snapshot", "save", "/backup"), of("script", "/do.sh"), of("member", "etcd")}
	if m := findMemberManifest(set); m == nil || m.Name != "member" {
		t.Errorf("got %v", m)
	}
	if m := findMemberManifest(set[:2]); m == nil || m.Name != "script" {
		t.Errorf("without the member: got %v", m)
	}
	if m := findMemberManifest(set[:1]); m != nil {
		t.Errorf("without either: got %v", m)
	}
}
