// Package apiserver starts a real etcd and kube-apiserver on loopback, with the authorizer and the admission that kubeadm turns on for
// nodes. It needs what `make components` builds, but neither root nor a kubelet.
package apiserver

import (
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// Options are what a test needs otherwise than others.
type Options struct {
	AuditPolicy string   // YAML; without one there is no audit log
	Flags       []string // of kube-apiserver, after ours
}

// Cluster is an etcd and an API server. It lives as long as its test.
type Cluster struct {
	Dir   string       // certificates, keys, logs and data
	URL   string       // https://127.0.0.1:PORT
	Admin *http.Client // of group system:masters, which admission policies bind like everybody else

	test                 *testing.T
	options              Options
	cache                string
	etcdPort, peer, port int
	ca                   *certtest.Pair
	apiServer            *exec.Cmd
}

// Start returns when the API server is ready.
func Start(t *testing.T, o Options) *Cluster {
	t.Helper()
	c := &Cluster{Dir: t.TempDir(), test: t, options: o, cache: cacheDir(t)}
	for _, port := range []*int{&c.etcdPort, &c.peer, &c.port} {
		found, err := node.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		*port = found
	}
	c.URL = fmt.Sprintf("https://127.0.0.1:%d", c.port)
	c.ca = c.save(t, "ca", certtest.NewCA("ca"))
	c.Issue(t, "server", pkix.Name{CommonName: "kube-apiserver"})
	c.Admin = c.Client(t, "admin", "system:masters")
	etcd, peer := fmt.Sprintf("http://127.0.0.1:%d", c.etcdPort), fmt.Sprintf("http://127.0.0.1:%d", c.peer)
	c.run(t, "etcd", filepath.Join(c.cache, "etcd-3.7", "etcd"), "--data-dir="+c.At("data"), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer, "--unsafe-no-fsync")
	c.StartAPIServer(t)
	return c
}

// cacheDir is where the real node's programs are built.
func cacheDir(t *testing.T) string {
	t.Helper()
	dir, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// Program is the path of a program of Kubernetes.
func (c *Cluster) Program(name string) string { return filepath.Join(c.cache, "kubernetes", name) }

// At is the path of a file in the cluster's folder.
func (c *Cluster) At(name string) string { return filepath.Join(c.Dir, name) }

// AuditLog is what the API server says who asked for what, a line of JSON each.
func (c *Cluster) AuditLog(t *testing.T) []byte {
	t.Helper()
	log, err := os.ReadFile(c.At("audit.log"))
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return log
}

// run starts a program that does not outlive the test.
func (c *Cluster) run(t *testing.T, name string, argv ...string) *exec.Cmd {
	t.Helper()
	log, err := os.OpenFile(c.At(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	command := exec.Command(argv[0], argv[1:]...)
	command.Stdout, command.Stderr = log, log
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := command.Start(); err != nil {
		t.Fatalf("start %s: %v; make components builds it", name, err)
	}
	c.test.Cleanup(func() { kill(command) })
	return command
}

func kill(command *exec.Cmd) {
	_ = command.Process.Kill()
	_ = command.Wait()
}

// KillAPIServer returns when it is gone.
func (c *Cluster) KillAPIServer() { kill(c.apiServer) }

// PID is the API server's, for who measures it.
func (c *Cluster) PID() int { return c.apiServer.Process.Pid }

// StartAPIServer returns when it is ready.
func (c *Cluster) StartAPIServer(t *testing.T) {
	t.Helper()
	argv := []string{c.Program("kube-apiserver"), "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprintf("--secure-port=%d", c.port), fmt.Sprintf("--etcd-servers=http://127.0.0.1:%d", c.etcdPort), "--endpoint-reconciler-type=none",
		"--tls-cert-file=" + c.At("server.crt"), "--tls-private-key-file=" + c.At("server.key"), "--client-ca-file=" + c.At("ca.crt"),
		"--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=" + c.At("server.crt"), "--service-account-signing-key-file=" + c.At("server.key")}
	if c.options.AuditPolicy != "" {
		policy := c.At("policy.yaml")
		if err := os.WriteFile(policy, []byte(c.options.AuditPolicy), 0o600); err != nil {
			t.Fatal(err)
		}
		argv = append(argv, "--audit-policy-file="+policy, "--audit-log-path="+c.At("audit.log"), "--audit-log-mode=blocking")
	}
	c.apiServer = c.run(t, "kube-apiserver", append(argv, c.options.Flags...)...)
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		response, err := c.Admin.Get(c.URL + "/readyz")
		if err == nil {
			_ = response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return
			}
		}
		if time.Now().After(end) {
			log, _ := os.ReadFile(c.At("kube-apiserver.log"))
			t.Fatalf("no API server: %v\n%s", err, log[max(0, len(log)-3000):])
		}
	}
}

// StartSigner starts the part of kube-controller-manager that signs what is approved.
func (c *Cluster) StartSigner(t *testing.T) {
	t.Helper()
	conf := c.Kubeconfig(t, "signer", pkix.Name{CommonName: "signer", Organization: []string{"system:masters"}})
	c.run(t, "kube-controller-manager", c.Program("kube-controller-manager"), "--kubeconfig="+conf, "--controllers=certificatesigningrequest-signing-controller", "--leader-elect=false",
		"--bind-address=127.0.0.1", "--secure-port=0", "--cluster-signing-cert-file="+c.At("ca.crt"), "--cluster-signing-key-file="+c.At("ca.key"))
}
