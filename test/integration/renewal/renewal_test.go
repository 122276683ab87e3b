//go:build e2e

package renewal

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
)

// machine is a directory with its own /etc and /var/lib. Its commands run in new mount and network namespaces.
type machine struct {
	*testing.T
	dir, components string
}

// isolate has no route beyond the machine. kubeadm needs a default route to choose an address.
const isolate = `mount --bind etc /etc; mount --bind lib /var/lib
ip link set lo up; ip link add name eth0 type veth peer name eth1; ip address add 192.0.2.11/24 dev eth0
ip link set eth0 up; ip link set eth1 up; ip route add default via 192.0.2.1 dev eth0
`

// The API server is a refused port, so kubeadm falls back to its default configuration.
const kubeadmConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.2
encryptionAlgorithm: ECDSA-P256
apiServer: {certSANs: [api.example.com]}
`

func (m machine) run(script string) (string, error) {
	kubeadmDir := filepath.Join(m.components, "kubernetes")
	path := testutil.Path(filepath.Join(m.dir, "bin"), kubeadmDir, filepath.Dir(agenttest.Perch()))
	result := testutil.Isolated(m, m.dir, path, "KUBEADM="+filepath.Join(kubeadmDir, "kubeadm")).Run("unshare", "--mount", "--net", "sh", "-ec", isolate+script)
	return result.Output, result.Err
}

// want runs a script, and checks whether it fails and a part of its output.
func (m machine) want(script string, shouldFail bool, text string) {
	m.Helper()
	if output, err := m.run(script); (err != nil) != shouldFail || !strings.Contains(output, text) {
		m.Fatalf("%s: got the error %v, want %q in\n%s", script, err, text, output)
	}
}

// wrapKubeadm makes a script run after the real kubeadm.
func (m machine) wrapKubeadm(script string) {
	m.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, "bin", "kubeadm"), []byte("#!/bin/sh\n\"$KUBEADM\" \"$@\" || exit\n"+script+"\n"), 0o755); err != nil {
		m.Fatal(err)
	}
}

func (m machine) readFiles() map[string]string {
	m.Helper()
	files := map[string]string{}
	tree := os.DirFS(filepath.Join(m.dir, "etc", "kubernetes"))
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		files[name] = string(data)
		return err
	})
	if err != nil {
		m.Fatal(err)
	}
	return files
}

func (m machine) wantFiles(want map[string]string) {
	m.Helper()
	if !maps.Equal(m.readFiles(), want) {
		m.Error("the files in /etc/kubernetes have changed")
	}
}

// newMachine returns a machine with new certificates. If isDue is true, they expire within seconds.
func newMachine(t *testing.T, isDue bool) machine {
	components, err := built.Components()
	m := machine{T: t, dir: t.TempDir(), components: components}
	for _, name := range []string{"etc", "lib", "bin"} {
		err = errors.Join(err, os.Mkdir(filepath.Join(m.dir, name), 0o755))
	}
	config := kubeadmConfig
	if isDue {
		config += "certificateValidityPeriod: 20s\n" // kubeadm backdates by five minutes, so less than an eighth remains.
	}
	if err := errors.Join(err, os.WriteFile(filepath.Join(m.dir, "kubeadm.yaml"), []byte(config), 0o600)); err != nil {
		t.Fatal(err)
	}
	m.want("kubeadm init phase certs all --config kubeadm.yaml; kubeadm init phase kubeconfig all --config kubeadm.yaml", false, "")
	return m
}

func TestRenewCertificates(t *testing.T) {
	const renew = "perch renew-certificates"
	const withConfig = " --force --kubeadm-config kubeadm.yaml"
	for name, test := range map[string]func(*testing.T){
		"certificates that are not due are left alone": func(t *testing.T) {
			m := newMachine(t, false)
			before := m.readFiles()
			m.want(renew, false, "The next renewal is due on")
			m.wantFiles(before)
		},
		"due certificates are renewed once, with a backup": func(t *testing.T) {
			m := newMachine(t, true)
			before := m.readFiles()
			m.want(renew, false, "Renewed 11 certificates")
			after := m.readFiles()
			if after["pki/apiserver.crt"] == before["pki/apiserver.crt"] || after["scheduler.conf"] == before["scheduler.conf"] {
				t.Error("the files have not changed")
			}
			m.want("cat /var/lib/perch/certificate-backup/previous/etc_kubernetes_pki_apiserver.key", false, before["pki/apiserver.key"])
			m.want(renew, false, "The next renewal is due on")
			m.wantFiles(after)
		},
		"a failure of kubeadm restores all files": func(t *testing.T) {
			m := newMachine(t, false)
			m.want("echo damaged > /etc/kubernetes/pki/front-proxy-ca.key", false, "") // kubeadm gets there late.
			before := m.readFiles()
			m.want(renew+" --force", true, "the previous files were restored")
			m.wantFiles(before)
		},
		"an unusable result restores all files": func(t *testing.T) {
			m := newMachine(t, false)
			before := m.readFiles()
			m.wrapKubeadm("cd /etc/kubernetes/pki; cp apiserver.crt etcd/peer.crt; cp apiserver.key etcd/peer.key")
			m.want(renew+" --force", true, "verify /etc/kubernetes/pki/etcd/peer.crt: it is not valid for the CA")
			m.wantFiles(before)
		},
		"the next run repairs an interrupted renewal": func(t *testing.T) {
			m := newMachine(t, false)
			before := m.readFiles()
			m.wrapKubeadm(": > /etc/kubernetes/pki/apiserver.key; kill -KILL $PPID")
			m.want(renew+" --force", true, "")
			m.want(renew, false, "Restored /etc/kubernetes/pki/apiserver.key")
			if after := m.readFiles(); after["pki/apiserver.key"] != before["pki/apiserver.key"] || after["pki/apiserver.crt"] != before["pki/apiserver.crt"] {
				t.Error("the API server's certificate and key were not restored")
			}
		},
		"kubeadm's defaults do not replace the key type and the lifetime": func(t *testing.T) {
			m := newMachine(t, false)
			before := m.readFiles()
			m.want(renew+" --force", true, "key type has changed from ECDSA-P256 to RSA-2048")
			m.wantFiles(before)
			m.want("cat /var/lib/perch/certificate-backup/problems.json", false, "could not read the cluster's configuration")
			m.want(renew+withConfig, false, "Renewed 11 certificates")
			m.want("test ! -e /var/lib/perch/certificate-backup/problems.json", false, "")
		},
		"kubeadm's default does not replace a longer lifetime": func(t *testing.T) {
			m := newMachine(t, false)
			m.want("rm -r /etc/kubernetes; sed -i 's/^encryptionAlgorithm.*/certificateValidityPeriod: 43800h/' kubeadm.yaml; "+
				"kubeadm init phase certs all --config kubeadm.yaml; kubeadm init phase kubeconfig admin --config kubeadm.yaml", false, "")
			before := m.readFiles()
			m.want(renew+" --force", true, "lifetime has changed from 1825 days to 365 days")
			m.wantFiles(before)
		},
		"the defaults are accepted and reported in the last 14 days": func(t *testing.T) {
			m := newMachine(t, true)
			m.want(renew, false, "but the key type has changed from ECDSA-P256 to RSA-2048")
			m.want("cat /var/lib/perch/certificate-backup/problems.json", false, "Accepted")
			m.want("! ls -R /var/lib/perch | grep super-admin", false, "")
		},
		"a certificate from another CA is kept": func(t *testing.T) {
			m := newMachine(t, false)
			m.want("mv /etc/kubernetes/pki pki; for name in ca apiserver; do kubeadm init phase certs $name --config kubeadm.yaml; done; "+
				"cp /etc/kubernetes/pki/apiserver.* pki; rm -r /etc/kubernetes/pki; mv pki /etc/kubernetes", false, "")
			before := m.readFiles()
			m.want(renew+withConfig, false, "Renewed 10 certificates")
			if m.readFiles()["pki/apiserver.crt"] != before["pki/apiserver.crt"] {
				t.Error("the API server's certificate has changed")
			}
		},
		"a kubeconfig keeps trusting a second CA": func(t *testing.T) {
			m := newMachine(t, false)
			const bundle = "bundle=$(cat /etc/kubernetes/pki/ca.crt /etc/kubernetes/pki/front-proxy-ca.crt | base64 -w0); "
			m.want(bundle+`sed -i "s|certificate-authority-data: .*|certificate-authority-data: $bundle|" /etc/kubernetes/scheduler.conf`, false, "")
			m.want(renew+withConfig, false, "Renewed 11 certificates")
			m.want(bundle+`grep -qF "$bundle" /etc/kubernetes/scheduler.conf; `+renew+withConfig, false, "scheduler.conf keeps the CA certificates")
		},
		"an external etcd does not undo the renewal": func(t *testing.T) {
			m := newMachine(t, false)
			before := m.readFiles()
			m.want("echo 'etcd: {external: {endpoints: [\"https://192.0.2.11:2379\"]}}' >> kubeadm.yaml; "+renew+withConfig, false, "Renewed 7 certificates")
			if m.readFiles()["pki/apiserver.crt"] == before["pki/apiserver.crt"] {
				t.Error("the API server's certificate has not changed")
			}
		},
		"the certificates of an external CA are left alone": func(t *testing.T) {
			m := newMachine(t, true)
			m.want("rm /etc/kubernetes/pki/etcd/ca.key; "+renew, false, "Renewed 7 certificates")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
