package restore

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/sync/backup/archive"
)

// newMachineWithCertificates returns a new machine whose backup has the given pairs in dir. A restore that passes the checks of
// the certificates ends at its stopped kubelet.
func newMachineWithCertificates(t *testing.T, pairs map[string]*certtest.Pair) (r *Runner, console *agreeingConsole, dir string) {
	host := t.TempDir()
	dir = host + "/kubernetes/"
	r, console = newMachine(t, host, func(_ *archive.Description, files *[]archive.File) {
		*files = nil
		add := func(name, text string) {
			*files = append(*files, archive.File{Path: dir + name, Mode: 0o600, UID: os.Getuid(), GID: os.Getgid(), Data: []byte(text)})
		}
		for name, flags := range map[string]string{"etcd": "--name=cp-1, --data-dir=/host/data, --trusted-ca-file=/host/ca.crt, --cert-file=/host/etcd.crt", "app": "--tls-cert-file=/host/app.crt"} {
			add("manifests/"+name+".yaml", fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %[1]s}\nspec: {containers: [{name: %[1]s, image: %[1]s, command: [%[1]s, %[2]s], "+
				"env: [{name: ETCDCTL_CERT, value: /host/app.crt}], volumeMounts: [{name: host, mountPath: /host}]}], volumes: [{name: host, hostPath: {path: %[3]s}}]}", name, flags, dir))
		}
		for name, pair := range pairs {
			add(name+".crt", pair.CertificatePEM())
			add(name+".key", pair.KeyPEM())
		}
	})
	allowMounts(r, host)
	machine := r.machine
	machine.Config.State.Dir = t.TempDir()
	machine.Config.Kubelet.Restart = []string{"true"}
	machine.Config.Kubelet.CertDir = dir
	machine.Node = stoppedNode{}
	r.Load = func() (Machine, error) { return machine, nil }
	return r, console, dir
}

func TestRunner_NamesExpiredCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certtest.NewCA("etcd")
		expired := certtest.New(x509.Certificate{NotAfter: time.Now().Add(-time.Hour)}, ca)
		r, console, dir := newMachineWithCertificates(t, map[string]*certtest.Pair{"ca": ca, "etcd": expired, "app": expired})
		wantError(t, r.Run(t.Context(), r.request), "etcd.crt has expired; this run has not changed its data; renew it with `perch renew-certificates --force`")

		check(t, certtest.New(x509.Certificate{}, certtest.NewCA("etcd")).WriteFiles(dir+"etcd"))
		wantError(t, r.Run(t.Context(), r.request), "part of another cluster")
		check(t, os.WriteFile(dir+"etcd.crt", []byte(expired.CertificatePEM()), 0o600))
		wantError(t, r.Run(t.Context(), r.request), "part of another cluster")

		check(t, errors.Join(certtest.New(x509.Certificate{}, ca).WriteFiles(dir+"etcd"), os.WriteFile(dir+"kubelet-client-current.pem", []byte(expired.PEM()), 0o600)))
		wantError(t, r.Run(t.Context(), r.request), "the kubelet does not respond")
		for _, want := range []string{"app.crt has expired; renew it with", "kubelet-client-current.pem has expired; renew it as"} {
			if !strings.Contains(console.String(), want) {
				t.Errorf("the output lacks %q:\n%s", want, console)
			}
		}
	})
}

func TestRunner_AcceptsAnOldCAOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, dir := newMachineWithCertificates(t, map[string]*certtest.Pair{"ca": certtest.NewCA("old")})
		wantError(t, r.Run(t.Context(), r.request), "the kubelet does not respond")
		present := certtest.NewCA("present")
		check(t, present.WriteFiles(dir+"ca"))
		wantError(t, r.Run(t.Context(), r.request), "before a CA rotation")
		p, err := r.newPlan()
		check(t, err)
		p.source.Contents = &archive.Contents{Description: archive.Description{Cluster: "old"}}
		wantError(t, r.checkCA(p, nil), "add --accept-old-ca")

		r.request.AcceptsOldCA = true
		wantError(t, r.Run(t.Context(), r.request), "the kubelet does not respond")
		check(t, r.checkCA(p, nil))
		if !hasContent(dir+"ca.crt", []byte(present.CertificatePEM())) {
			t.Error("the node's CA was replaced")
		}
		if words := r.appendOptions(); !slices.Contains(words, "--accept-old-ca") {
			t.Errorf("the other members get the flags %q", words)
		}
	})
}
