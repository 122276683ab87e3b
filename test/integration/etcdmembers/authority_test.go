//go:build e2e

package etcdmembers

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// authority is a certificate authority, and the folder that its certificates lie in.
type authority struct {
	*certtest.Pair
	dir string
}

func newAuthority(t *testing.T, dir string) *authority {
	t.Helper()
	a := &authority{certtest.NewCA("etcd-ca"), dir}
	if err := errors.Join(os.MkdirAll(dir, 0o700), a.WriteFiles(a.at("ca"))); err != nil {
		t.Fatal(err)
	}
	return a
}

// issue makes NAME.crt and NAME.key, good for servers and clients.
func (a *authority) issue(t *testing.T, name string) {
	t.Helper()
	if err := certtest.New(certtest.Leaf(name, "127.0.0.1"), a.Pair).WriteFiles(a.at(name)); err != nil {
		t.Fatal(err)
	}
}

func (a *authority) at(name string) string { return filepath.Join(a.dir, name) }
