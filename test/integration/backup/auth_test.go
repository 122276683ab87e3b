//go:build e2e

package backup

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/test/framework/node"
)

func TestBackup_WithAuthentication(t *testing.T) {
	pki := t.TempDir()
	ca := certtest.NewCA("etcd")
	template := certtest.Leaf("cp-1", "127.0.0.1")
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	port, err := node.FreePort()
	if err = errors.Join(err, ca.WriteFiles(pki+"/ca"), certtest.New(template, ca).WriteFiles(pki+"/cp-1")); err != nil {
		t.Fatal(err)
	}
	url := fmt.Sprintf("https://127.0.0.1:%d", port)
	r := newRig(t, "--listen-client-urls=http://$ENDPOINT,"+url, "--client-cert-auth=true",
		"--trusted-ca-file="+pki+"/ca.crt", "--cert-file="+pki+"/cp-1.crt", "--key-file="+pki+"/cp-1.key")
	configure := func(endpoint string) {
		r.configure(`schedule: "@daily"`)
		r.editConfig("health:", fmt.Sprintf("etcd: {endpoint: %q, certificateAuthority: %[2]s/ca.crt, clientCertificate: %[2]s/cp-1.crt, clientKey: %[2]s/cp-1.key}\nhealth:", endpoint, pki))
	}
	wantCheckToFail := func(want bool) {
		t.Helper()
		if output := r.run("check", 1); strings.Contains(output, "FAIL  backups") != want { // There is no kubelet, so other checks fail.
			t.Errorf("want the check of the backups to fail = %t:\n%s", want, output)
		}
	}
	must := func(_ any, err error) {
		t.Helper()
		r.check(err)
	}
	configure(url)
	wantCheckToFail(false)

	auth := etcdserverpb.NewAuthClient(r.conn)
	must(auth.UserAdd(t.Context(), &etcdserverpb.AuthUserAddRequest{Name: "root", Password: "example"}))
	must(auth.UserGrantRole(t.Context(), &etcdserverpb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	must(auth.AuthEnable(t.Context(), &etcdserverpb.AuthEnableRequest{}))
	login, err := auth.Authenticate(t.Context(), &etcdserverpb.AuthenticateRequest{Name: "root", Password: "example"})
	r.check(err)
	asRoot := metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)

	configure("http://" + r.endpoint)
	r.run("etcd backup", 1, "gets no user name", "--client-cert-auth=true")
	wantCheckToFail(true)

	configure(url)
	r.run("etcd backup", 1, "etcdctl user add cp-1 --no-password")
	wantCheckToFail(true)

	must(auth.UserAdd(asRoot, &etcdserverpb.AuthUserAddRequest{Name: "cp-1", Options: &authpb.UserAddOptions{NoPassword: true}}))
	r.run("etcd backup", 1, "etcdctl user grant-role cp-1 root")
	wantCheckToFail(true)

	must(auth.UserGrantRole(asRoot, &etcdserverpb.AuthUserGrantRoleRequest{User: "cp-1", Role: "root"}))
	r.backUp()
	wantCheckToFail(false)
}
