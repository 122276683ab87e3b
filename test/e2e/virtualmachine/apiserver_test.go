//go:build vm

package virtualmachine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/vm"
)

const (
	kubectl       = "/mnt/kubectl --kubeconfig /etc/kubernetes/admin.conf "
	apiServerFile = repository + "/base/kube-apiserver.yaml"
	goodFlag      = "--event-ttl=2h"
)

func TestMachine_RunsAPIServer(t *testing.T) {
	m := machine{vm.Start(t, vm.Options{DataDir: writeClusterFiles(t)})}
	m.initCluster()
	m.step("the Pods are adopted", m.adoptCluster)
	m.step("a good commit is confirmed", m.confirmAPIServer)
	m.step("a bad commit is rolled back", m.rollBackAPIServer)
}

func findComponent(t *testing.T, path string) string {
	t.Helper()
	cache, err := node.BuildComponents(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(cache, path)
}

// writeClusterFiles returns a directory with the files that initCluster needs.
func writeClusterFiles(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	client, err := built.Kubectl()
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "perch.deb"), buildPackage(t), 0o600)); err != nil {
		t.Fatal(err)
	}
	testutil.Run(t, "cp", "-rL", "testdata/.", client, findComponent(t, "kubernetes/kubeadm"), dir).Want(0)
	testutil.In(t, dir).Run("sed", "-i",
		"-e", "s|${VERSION}|"+node.KubernetesVersion+"|",
		"-e", "s|${ETCD_IMAGE}|"+node.Etcd37+"|",
		"kubeadm.yaml", "patches/etcd.yaml").Want(0)
	return dir
}

func (m machine) initCluster() {
	m.T.Helper()
	m.Run("/mnt/init.sh")
	m.commit("Adopt the control plane")
	m.Await(kubectl + "wait -n kube-system --for=condition=Ready node/cp-1 pod/etcd-cp-1 pod/kube-apiserver-cp-1")
}

func (m machine) adoptCluster(t *testing.T) {
	t.Helper()
	etcd, apiServer := m.findProcess("etcd"), m.findProcess("kube-apiserver")
	for _, process := range []string{etcd, apiServer} {
		m.wantOutput("cat "+process+"/cgroup", true, "0::/kubepods.slice/") // This is cgroup v2 with the systemd driver.
	}
	m.wantOutput("perch setup --url "+repository, true, "No Pod was restarted")
	m.awaitHealthy()
	m.Run("systemctl is-active perch; test -d " + etcd + "; test -d " + apiServer)
}

func (m machine) awaitHealthy() {
	m.T.Helper()
	m.Await("perch status | grep -E '^Health: +healthy'")
	m.Run(kubectl + "get --raw /readyz")
}

// findServers returns the directories in /proc of the node's etcd and API server. Those of a drill or a rehearsal have other flags.
func (m machine) findServers() (etcd, apiServer string) {
	m.T.Helper()
	find := func(flag string) string {
		found := strings.Fields(m.Run("grep -lszx -e " + flag + " /proc/[0-9]*/cmdline || true")) // Other processes may end meanwhile.
		if len(found) != 1 {
			m.T.Fatalf("got the processes %q with %s, want one", found, flag)
		}
		return filepath.Dir(found[0])
	}
	return find("--listen-peer-urls=https://10.0.2.15:2380"), find("--secure-port=6443")
}

func (m machine) addAPIServerFlag(flag string) {
	m.T.Helper()
	m.Run(`sed -i 's/^    - kube-apiserver$/&\n    - ` + flag + `/' ` + apiServerFile)
	m.commit("Add " + flag)
}

func (m machine) confirmAPIServer(t *testing.T) {
	t.Helper()
	etcd, _ := m.findServers()
	m.addAPIServerFlag(goodFlag)
	// This machine needs more than the usual time for a rehearsal, so the commit waits for longer attempts.
	for deadline := time.Now().Add(30 * time.Minute); ; time.Sleep(20 * time.Second) {
		output, err := m.Try("perch sync --wait")
		if t.Log(output); err == nil {
			break
		}
		if !strings.Contains(output, "did not finish") || time.Now().After(deadline) {
			t.Fatalf("perch sync --wait: %v", err)
		}
	}
	m.wantConfirmed("HEAD")
	m.Run("test -d " + etcd)
	t.Logf("rehearsal: %+v", m.status().Rehearsal)
}

func (m machine) rollBackAPIServer(t *testing.T) {
	t.Helper()
	etcd, apiServer := m.findServers()
	// A rehearsal would refuse the commit, and leave nothing to roll back.
	m.Run("sed -i 's/rehearse: true/rehearse: false/' /etc/perch/perch.yaml; systemctl restart perch")
	m.addAPIServerFlag("--no-such-flag")
	m.wantOutput("perch sync --wait", false, "crash-looping")
	m.wantConfirmed("HEAD~")
	m.Run("test -d " + etcd + "; test ! -d " + apiServer)
	if rejected := m.status().Rejected; len(rejected) != 1 {
		t.Errorf("got the rejections %+v, want one", rejected)
	}
}

// wantConfirmed checks that the node is idle at a Git revision, and that a ready API server has goodFlag.
func (m machine) wantConfirmed(revision string) {
	m.T.Helper()
	commit := strings.TrimSpace(m.Run("git -C " + repository + " rev-parse " + revision))
	if current := m.status(); current.Confirmed == nil || current.Confirmed.Commit != commit || current.InProgress != nil {
		m.T.Errorf("got the revision %+v and the change %+v, want an idle node at %s", current.Confirmed, current.InProgress, commit)
	}
	_, apiServer := m.findServers()
	m.wantOutput("cat "+apiServer+"/cmdline", true, goodFlag)
	m.Run(kubectl + "get --raw /readyz")
}
