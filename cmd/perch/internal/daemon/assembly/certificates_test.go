package assembly

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
)

func TestTheMetricsSayWhenACertificateEnds(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "server.crt")
	manifest := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: proxy, namespace: kube-system}\nspec:\n"+
		"  containers: [{name: a, image: a, args: [--cert-file=%[1]s], volumeMounts: [{name: a, mountPath: %[1]s}]}]\n  volumes: [{name: a, hostPath: {path: %[1]s}}]\n", file)
	for path, text := range map[string][]byte{file: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), filepath.Join(dir, "proxy.yaml"): []byte(manifest)} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // it looks once, and then sees that it is to end
	m := metrics.New("v1")
	watchCertificates(ctx, config.AgentConfiguration{Kubelet: config.Kubelet{StaticPodPath: dir, RootDir: dir}}, m)
	var text strings.Builder
	if err := m.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for name, at := range map[string]time.Time{"expiry": server.Certificate().NotAfter, "renew_by": server.Certificate().NotAfter.Add(-30 * 24 * time.Hour)} {
		want := fmt.Sprintf("perch_certificate_%s_timestamp_seconds{file=%q,used_by=\"kube-system/proxy\"} %g\n", name, file, float64(at.Unix()))
		if !strings.Contains(text.String(), want) {
			t.Errorf("there is no %s", want)
		}
	}
}

// The kubeconfig of an agent may be one of systemd's credentials.
func TestTheCertificateOfTheAgentItselfIsWatched(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	dir := t.TempDir()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	kubeconfig := "clusters: []\ncurrent-context: c\ncontexts: [{name: c, context: {user: u}}]\nusers: [{name: u, user: {client-certificate-data: " + base64.StdEncoding.EncodeToString(certificate) + "}}]\n"
	if err := os.WriteFile(filepath.Join(dir, "kubeconfig"), []byte(kubeconfig), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	for _, name := range []string{filepath.Join(dir, "kubeconfig"), "kubeconfig"} {
		found := listCertificates(t.Context(), config.AgentConfiguration{Kubernetes: config.Kubernetes{Kubeconfig: name}, Kubelet: config.Kubelet{RootDir: dir}}, nil)
		if len(found) != 1 || found[0].UsedBy != "perch" || !found[0].NotAfter.Equal(server.Certificate().NotAfter) {
			t.Errorf("of %s: %+v", name, found)
		}
	}
}

func TestListCertificates_IncludesTheOneInTheKubeletsKubeconfig(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	dir := t.TempDir()
	c := config.AgentConfiguration{
		Kubelet: config.Kubelet{CertDir: dir, KubeconfigPath: filepath.Join(dir, "kubelet.conf")},
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	kubeconfig := "clusters: []\ncurrent-context: c\ncontexts: [{name: c, context: {user: u}}]\nusers: [{name: u, user: {client-certificate-data: " + base64.StdEncoding.EncodeToString(certificate) + "}}]\n"
	if err := os.WriteFile(c.Kubelet.KubeconfigPath, []byte(kubeconfig), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c.Kubelet.RotatesCertificates = range []bool{false, true} {
		found := listCertificates(t.Context(), c, nil)
		if len(found) != 1 || found[0].File != c.Kubelet.KubeconfigPath {
			t.Fatalf("certificates with rotation %t = %+v, want the one in kubelet.conf", c.Kubelet.RotatesCertificates, found)
		}
		if advice := found[0].Advise(found[0].NotAfter); !strings.Contains(advice, "rotates only kubelet-client-current.pem") {
			t.Errorf("advice = %q, want the way to the rotated file", advice)
		}
	}

	// Following the advice leaves only the rotated file.
	rotated := c.Kubelet.ClientCertificatePath()
	kubeconfig = "clusters: []\ncurrent-context: c\ncontexts: [{name: c, context: {user: u}}]\nusers: [{name: u, user: {client-certificate: " + rotated + "}}]\n"
	for file, content := range map[string][]byte{rotated: certificate, c.Kubelet.KubeconfigPath: []byte(kubeconfig)} {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found := listCertificates(t.Context(), c, nil); len(found) != 1 || found[0].File != rotated {
		t.Errorf("certificates = %+v, want only %s", found, rotated)
	}
}
