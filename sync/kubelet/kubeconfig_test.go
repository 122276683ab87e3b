package kubelet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func kubeconfigFor(t *testing.T, server string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "kubelet.conf")
	text := `apiVersion: v1
kind: Config
current-context: kubelet@here
contexts: [{name: other, context: {cluster: other}}, {name: kubelet@here, context: {cluster: here, user: kubelet}}]
clusters: [{name: other, cluster: {server: "https://other.test"}}, {name: here, cluster: {server: "` + server + `/"}}]
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestWhichAPIServerAKubeconfigLeadsTo(t *testing.T) {
	data, err := os.ReadFile(kubeconfigFor(t, "https://10.0.0.1:6443"))
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{string(data): "https://10.0.0.1:6443", "": "", "[]": "", "clusters: [{name: a, cluster: {server: b}}]": ""} {
		if got := ServerFromKubeconfig([]byte(text)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestTheKubeconfigOfARunningKubelet(t *testing.T) {
	for flags, want := range map[string]string{
		"--v=2 --kubeconfig=/etc/kubernetes/kubelet.conf": "/etc/kubernetes/kubelet.conf",
		"--kubeconfig kubelet.conf --v=2":                 "/srv/kubelet.conf",
		"--bootstrap-kubeconfig=/b --config=/c":           "",
		"--kubeconfig":                                    "",
		"--kubeconfig=/a --kubeconfig=/b":                 "/b",
	} {
		if got := kubeconfigFlag(Instance{Arguments: strings.Fields(flags), WorkingDir: "/srv"}); got != want {
			t.Errorf("%s: %q, want %q", flags, got, want)
		}
	}
}

func TestServerFromKubeconfig_IgnoresServerBehindProxy(t *testing.T) {
	const kubeconfig = `{current-context: a, contexts: [{name: a, context: {cluster: b}}],
clusters: [{name: b, cluster: {server: "https://api.test", proxy-url: "http://proxy.test"}}]}`
	if got := ServerFromKubeconfig([]byte("---\n" + kubeconfig)); got != "" {
		t.Errorf("got %q, want no server", got)
	}
}
