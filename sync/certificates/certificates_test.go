package certificates

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
)

const day = 24 * time.Hour

// now is when the certificates of the tests begin.
var now = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// node is a folder that stands for the root of a machine.
type node struct {
	*testing.T
	root string
	key  *ecdsa.PrivateKey
}

func newNode(t *testing.T) node { return node{t, t.TempDir(), certtest.NewKey(elliptic.P256())} }

func (n node) write(file, text string) {
	n.Helper()
	path := filepath.Join(n.root, file)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		n.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		n.Fatal(err)
	}
}

// certificate is one in PEM that is good for a time from now on.
func (n node) certificate(lasts time.Duration, authority bool) string {
	n.Helper()
	return n.between(now, now.Add(lasts), authority)
}

func (n node) between(from, to time.Time, authority bool) string {
	return certtest.NewWithKey(x509.Certificate{NotBefore: from, NotAfter: to, IsCA: authority, BasicConstraintsValid: true}, nil, n.key).CertificatePEM()
}

// configOf is a kubeconfig whose user is described by fields like "token: a".
func configOf(user string) string {
	return "apiVersion: v1\nkind: Config\nclusters: []\ncurrent-context: here\ncontexts: [{name: there, context: {user: old}}, {name: here, context: {user: me}}]\n" +
		"users: [{name: old, user: {client-certificate: /etc/old.crt}}, {name: me, user: {" + user + "}}]\n"
}

func embedded(certificate string) string {
	return configOf("client-certificate-data: " + base64.StdEncoding.EncodeToString([]byte(certificate)))
}

var hostPathPattern = regexp.MustCompile(`path: /[^\s,}]*`)

// parse reads manifests whose paths of the host are this node's.
func (n node) parse(texts ...string) (set render.Manifests) {
	n.Helper()
	for _, text := range texts {
		// The root has the test's name, in which a comma would end an unquoted value.
		text = hostPathPattern.ReplaceAllStringFunc(text, func(field string) string {
			return fmt.Sprintf("path: %q", n.root+strings.TrimPrefix(field, "path: "))
		})
		m, err := render.Parse("a.yaml", []byte(text))
		if err != nil {
			n.Fatal(err)
		}
		set = append(set, m)
	}
	return set
}

// pod has a container with these arguments, and these mounts at the same paths as on the host.
func (n node) pod(arguments string, mounts ...string) render.Manifests {
	n.Helper()
	text, volumes := "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec:\n  containers:\n  - {name: a, image: a, command: [/program], args: ["+arguments+"], volumeMounts: [", ""
	for i, mount := range mounts {
		text += fmt.Sprintf("{name: v%d, mountPath: %s},", i, mount)
		volumes += fmt.Sprintf("\n  - {name: v%d, hostPath: {path: %s}}", i, mount)
	}
	return n.parse(text + "]}\n  volumes:" + volumes + "\n")
}

// lines are what was found: file, who uses it, and days until it ends, or the problem.
func (n node) lines(found []Certificate) (all []string) {
	for _, c := range found {
		what := fmt.Sprintf("%d days", c.NotAfter.Sub(now)/day)
		if c.IsCA {
			what += ", an authority"
		}
		if c.Problem != "" {
			what = c.Problem
		}
		all = append(all, strings.TrimPrefix(c.File, n.root)+" of "+c.UsedBy+": "+what)
	}
	return all
}

func (n node) wants(found []Certificate, want ...string) {
	n.Helper()
	if got := n.lines(found); !slices.Equal(got, want) {
		n.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestWhatAControlPlaneOfKubeadmNeedsIsFound(t *testing.T) {
	n := newNode(t)
	var manifests []string
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		text, err := os.ReadFile("../../examples/testdata/cp-1/" + name + ".yaml")
		if err != nil {
			t.Fatal(err)
		}
		manifests = append(manifests, string(text))
	}
	const pki = "/etc/kubernetes/pki/"
	for i, name := range []string{"apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "front-proxy-client", "etcd/server", "etcd/peer"} {
		n.write(pki+name+".crt", n.certificate(time.Duration(365-i)*day, false))
		n.write(pki+name+".key", "a secret")
	}
	for _, name := range []string{"ca", "front-proxy-ca", "etcd/ca"} {
		n.write(pki+name+".crt", n.certificate(3650*day, true))
	}
	n.write("/etc/kubernetes/controller-manager.conf", embedded(n.certificate(300*day, false)))
	n.write("/etc/kubernetes/scheduler.conf", embedded(n.certificate(301*day, false)))
	n.write("/var/lib/kubelet/pki/kubelet-client-current.pem", "a key\n"+n.certificate(200*day, false))
	// What nobody names lies beside them.
	n.write(pki+"apiserver.crt.old", n.certificate(day, false))
	n.write("/etc/ssl/certs/ssl-cert-snakeoil.pem", n.certificate(day, false))
	n.write("/etc/ssl/certs/ca-certificates.crt", n.certificate(day, true)+n.certificate(2*day, true))

	n.wants(Find(n.parse(manifests...), ExtraFile{"kubelet", n.root + "/var/lib/kubelet/pki/kubelet-client-current.pem"}, ExtraFile{"perch", ""}),
		"/var/lib/kubelet/pki/kubelet-client-current.pem of kubelet: 200 days",
		"/etc/kubernetes/controller-manager.conf of kube-system/kube-controller-manager: 300 days",
		"/etc/kubernetes/scheduler.conf of kube-system/kube-scheduler: 301 days",
		pki+"etcd/peer.crt of kube-system/etcd: 360 days",
		pki+"etcd/server.crt of kube-system/etcd: 361 days",
		pki+"front-proxy-client.crt of kube-system/kube-apiserver: 362 days",
		pki+"apiserver-kubelet-client.crt of kube-system/kube-apiserver: 363 days",
		pki+"apiserver-etcd-client.crt of kube-system/kube-apiserver: 364 days",
		pki+"apiserver.crt of kube-system/kube-apiserver: 365 days",
		pki+"etcd/ca.crt of kube-system/etcd: 3650 days, an authority",
		pki+"ca.crt of kube-system/kube-apiserver: 3650 days, an authority",
		pki+"front-proxy-ca.crt of kube-system/kube-apiserver: 3650 days, an authority")
}

func TestACertificateCountsIfSomebodyNamesIt(t *testing.T) {
	n := newNode(t)
	leaf, authority := n.certificate(100*day, false), n.certificate(200*day, true)
	n.write("/pki/a.crt", leaf)
	n.write("/pki/a.key", "a secret")
	n.write("/pki/both.pem", leaf+authority)
	n.write("/pki/ca.crt", n.certificate(day, true)+authority)
	n.write("/pki/admin.conf", embedded(leaf))
	n.write("/pki/by-file.conf", configOf("client-certificate: a.crt, client-key: a.key"))
	n.write("/pki/token.conf", configOf("token: a"))
	n.write("/log", "clusters: [\nclient-certificate-data: nothing")
	for name, tt := range map[string]struct {
		arguments string
		mounts    []string
		want      []string
	}{
		"by a flag":                     {"--server-cert=/pki/a.crt, --server-key=/pki/a.key", []string{"/pki"}, []string{"/pki/a.crt of kube-system/a: 100 days"}},
		"a chain":                       {"--tls-cert-file=/pki/both.pem", []string{"/pki"}, []string{"/pki/both.pem of kube-system/a: 100 days"}},
		"with its key":                  {"'--tls-sni-cert-key=/pki/a.crt,/pki/a.key:a.example'", []string{"/pki"}, []string{"/pki/a.crt of kube-system/a: 100 days"}},
		"authorities, of which one is":  {"--client-ca-file=/pki/ca.crt", []string{"/pki"}, []string{"/pki/ca.crt of kube-system/a: 200 days, an authority"}},
		"in a kubeconfig":               {"--kubeconfig=/pki/admin.conf", []string{"/pki"}, []string{"/pki/admin.conf of kube-system/a: 100 days"}},
		"beside a kubeconfig":           {"--kubeconfig=/pki/by-file.conf", []string{"/pki"}, []string{"/pki/a.crt of kube-system/a: 100 days"}},
		"as a mount of its own":         {"manager", []string{"/pki/admin.conf"}, []string{"/pki/admin.conf of kube-system/a: 100 days"}},
		"not in a folder":               {"manager", []string{"/pki"}, nil},
		"not an authority by its mount": {"manager", []string{"/pki/ca.crt", "/log"}, nil},
		"not a token":                   {"--kubeconfig=/pki/token.conf", []string{"/pki"}, nil},
		"not out of the image":          {"--server-cert=/pki/a.crt", nil, nil},
		"not a folder, nor what is not": {"--cert-dir=/pki, --tls-cert-file=/pki/gone.crt, --client-cert-auth=true", []string{"/pki"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			of := n
			of.T = t
			of.wants(Find(of.pod(tt.arguments, tt.mounts...)), tt.want...)
		})
	}
}

func TestABrokenFileIsANote(t *testing.T) {
	n := newNode(t)
	n.write("/pki/a.crt", n.certificate(100*day, false))
	n.write("/pki/b.crt", "")
	n.write("/pki/c.crt", "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"+n.certificate(3650*day, true))
	n.write("/pki/d.crt", strings.Repeat("a", maxFileBytes+1))
	n.write("/pki/e.conf", "clusters: {\n  client-key-data: a-secret")
	found := Find(n.pod("--a-cert=/pki/a.crt, --b-cert=/pki/b.crt, --c-cert=/pki/c.crt, --d-cert=/pki/d.crt, --kubeconfig=/pki/e.conf", "/pki"))
	all := strings.Join(n.lines(found), "\n")
	for _, want := range []string{"a.crt of kube-system/a: 100 days", "b.crt of kube-system/a: file contains no certificate", "c.crt of kube-system/a: parse the first certificate", "d.crt of kube-system/a: file exceeds", "e.conf of kube-system/a: file is not a valid kubeconfig"} {
		if !strings.Contains(all, want) {
			t.Errorf("%q is not in\n%s", want, all)
		}
	}
	if len(found) != 5 || found[0].Problem != "" || strings.Contains(all, "secret") {
		t.Errorf("got\n%s", all)
	}
}

func TestLittleIsRead(t *testing.T) {
	n := newNode(t)
	leaf := n.certificate(100*day, false)
	var mounts []string
	for i := range 2 * maxFiles {
		mounts = append(mounts, fmt.Sprintf("/pki/%d.crt", i))
		n.write(mounts[i], leaf)
	}
	if found := Find(n.pod("", mounts...)); len(found) != maxFiles {
		t.Errorf("%d were found", len(found))
	}
	if err := syscall.Mkfifo(n.root+"/fifo", 0o600); err != nil {
		t.Fatal(err)
	}
	n.wants(Find(n.pod("--a-cert=/fifo", "/fifo")))
}

// A year's certificate is told of 30 days before, and none that its program is about to renew.
func TestWhenACertificateIsToBeRenewed(t *testing.T) {
	n := newNode(t)
	for lasts, early := range map[time.Duration]time.Duration{3650 * day: 30 * day, 365 * day: 30 * day, 30 * day: 3 * day, 10 * time.Hour: time.Hour} {
		n.write("/a.crt", n.certificate(lasts, false))
		found := Find(nil, ExtraFile{"a", n.root + "/a.crt"})
		if len(found) != 1 || found[0].NotAfter.Sub(found[0].RenewBy) != early {
			t.Errorf("of %v: got %+v", lasts, found)
		}
	}
	n.write("/renewed-daily.crt", n.certificate(day, false))
	n.write("/forgotten.crt", n.between(now.Add(-350*day), now.Add(15*day), false))
	if found := Find(nil, ExtraFile{"a", n.root + "/renewed-daily.crt"}, ExtraFile{"b", n.root + "/forgotten.crt"}); found[0].UsedBy != "b" {
		t.Errorf("got %+v", found)
	}
}
