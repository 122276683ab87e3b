//go:build e2e

package etcdmembers

import (
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
)

// newStorage describes the cluster as the external etcd of an API server whose client certificate is from issuer.
func (c *cluster) newStorage(t *testing.T, issuer *authority) etcd.Storage {
	t.Helper()
	issuer.issue(t, "apiserver")
	var urls []string
	for _, m := range c.members {
		urls = append(urls, m.url())
	}
	command := []string{"kube-apiserver", "--etcd-servers=" + strings.Join(urls, ","), "--etcd-cafile=" + c.authority.at("ca.crt"),
		"--etcd-certfile=" + issuer.at("apiserver.crt"), "--etcd-keyfile=" + issuer.at("apiserver.key")}
	server, _ := controlplane.Find(&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Command: command}}}}, controlplane.APIServer)
	return etcd.ListStorage(nil, server, os.ReadFile)[0]
}

func TestClient_ProbesAnExternalQuorumAsMembersDie(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	trusted := c.newStorage(t, c.authority)
	rejected := c.newStorage(t, newAuthority(t, t.TempDir()))
	type verdict struct{ hasQuorum, lacksQuorum bool }
	check := func(situation string, storage etcd.Storage, want verdict) {
		t.Helper()
		got := verdict{c.perch().HasExternalQuorum(t.Context(), storage), c.perch().LacksExternalQuorum(t.Context(), storage)}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", situation, got, want)
		}
	}
	check("all members run", trusted, verdict{hasQuorum: true})
	check("the certificate is rejected", rejected, verdict{})

	c.members[0].kill()
	c.members[1].ready(t)
	check("one member is down", trusted, verdict{hasQuorum: true})
	check("one member is down, and the others reject the certificate", rejected, verdict{})

	c.members[1].kill()
	check("two members are down", trusted, verdict{lacksQuorum: true})

	c.members[2].kill()
	check("all members are down", trusted, verdict{lacksQuorum: true})
}
