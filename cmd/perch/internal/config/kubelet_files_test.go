package config

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestListKubeletFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "config.yaml")
	if err := os.WriteFile(path, []byte("{tlsCertFile: pki/a.crt, tlsPrivateKeyFile: /ignored, authentication: {x509: {clientCAFile: /ca.crt}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := readKubeletFile(path)
	got := listKubeletFiles(file, kubeletFlags{values: map[string]string{"tls-private-key-file": "a.key"}, workingDir: "/opt/kubelet"})
	if want := []string{dir + "/pki/a.crt", "/opt/kubelet/a.key", "/ca.crt"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
