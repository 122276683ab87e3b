//go:build e2e

package etcdmembers

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	patience = 2 * time.Second // for one member's answer
	longest  = time.Minute     // for all that is asked, on a busy machine; one that hangs would take for ever
	pki      = "/etc/kubernetes/pki/etcd"
)

// cluster is a few etcd processes on loopback, with the certificates and the flags that kubeadm gives them.
type cluster struct {
	test       *testing.T
	dir, cache string
	authority  *authority
	members    []*member
}

type member struct {
	cluster               *cluster
	name, version         string
	client, peer, metrics int
	advertised            string   // to clients, if it is not where it listens
	state                 string   // new or existing
	extra                 []string // flags
	program               string   // if it is not the one of its version
	command               *exec.Cmd
}

// newCluster starts as many members as versions are given, and waits until each of them has a leader.
func newCluster(t *testing.T, versions ...string) *cluster {
	t.Helper()
	c := prepared(t, versions...)
	for _, m := range c.members {
		m.start(t)
	}
	for _, m := range c.members {
		m.ready(t)
	}
	return c
}

// prepared is a cluster none of whose members runs.
func prepared(t *testing.T, versions ...string) *cluster {
	t.Helper()
	c := &cluster{test: t, dir: t.TempDir(), cache: cacheDir(t)}
	c.authority = newAuthority(t, filepath.Join(c.dir, "pki"))
	c.authority.issue(t, "server")
	c.authority.issue(t, "peer")
	c.authority.issue(t, "healthcheck-client")
	for _, version := range versions {
		c.member(t, version)
	}
	return c
}

func cacheDir(t *testing.T) string {
	t.Helper()
	dir, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func (c *cluster) member(t *testing.T, version string) *member {
	t.Helper()
	m := &member{cluster: c, name: fmt.Sprintf("cp-%d", len(c.members)+1), version: version, state: "new"}
	for _, port := range []*int{&m.client, &m.peer, &m.metrics} {
		found, err := node.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		*port = found
	}
	c.members = append(c.members, m)
	return m
}

func (m *member) url() string     { return fmt.Sprintf("https://127.0.0.1:%d", m.client) }
func (m *member) peerURL() string { return fmt.Sprintf("https://127.0.0.1:%d", m.peer) }
func (m *member) data() string    { return filepath.Join(m.cluster.dir, m.name) }

// flags are as kubeadm writes them. The certificates lie in folder.
func (m *member) flags(folder string) []string {
	var all []string
	for _, other := range m.cluster.members {
		all = append(all, other.name+"="+other.peerURL())
	}
	advertised := m.url()
	if m.advertised != "" {
		advertised = m.advertised
	}
	return append([]string{
		"--advertise-client-urls=" + advertised, "--cert-file=" + folder + "/server.crt", "--client-cert-auth=true", "--data-dir=" + m.data(),
		"--initial-advertise-peer-urls=" + m.peerURL(), "--initial-cluster=" + strings.Join(all, ","), "--initial-cluster-state=" + m.state,
		"--key-file=" + folder + "/server.key", "--listen-client-urls=" + m.url(), fmt.Sprintf("--listen-metrics-urls=http://127.0.0.1:%d", m.metrics),
		"--listen-peer-urls=" + m.peerURL(), "--name=" + m.name, "--peer-cert-file=" + folder + "/peer.crt", "--peer-client-cert-auth=true",
		"--peer-key-file=" + folder + "/peer.key", "--peer-trusted-ca-file=" + folder + "/ca.crt", "--snapshot-count=100", "--trusted-ca-file=" + folder + "/ca.crt",
	}, m.extra...)
}

// start runs the member. It does not outlive the test.
func (m *member) start(t *testing.T) {
	t.Helper()
	log, err := os.OpenFile(m.data()+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	program := m.program
	if program == "" {
		program = filepath.Join(m.cluster.cache, "etcd-"+m.version, "etcd")
	}
	m.command = exec.Command(program, append([]string{"--unsafe-no-fsync"}, m.flags(m.cluster.authority.dir)...)...)
	m.command.Stdout, m.command.Stderr = log, log
	m.command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := m.command.Start(); err != nil {
		t.Fatalf("start etcd: %v; make components builds it", err)
	}
	command := m.command
	m.cluster.test.Cleanup(func() { kill(command) })
}

func kill(command *exec.Cmd) {
	_ = command.Process.Kill()
	_ = command.Wait()
}

func (m *member) kill() { kill(m.command) }

func (m *member) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := m.command.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// pod is the member's, as kubeadm writes it.
func (m *member) pod(edit ...func(*corev1.Pod)) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "etcd", Namespace: "kube-system"}, Spec: corev1.PodSpec{
		HostNetwork: true,
		Containers: []corev1.Container{{Name: "etcd", Image: "registry.k8s.io/etcd:" + m.version + ".1-0", Command: append([]string{"etcd"}, m.flags(pki)...),
			VolumeMounts: []corev1.VolumeMount{{Name: "etcd-certs", MountPath: pki}}}},
		Volumes: []corev1.Volume{{Name: "etcd-certs", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: m.cluster.authority.dir}}}},
	}}
	for _, e := range edit {
		e(pod)
	}
	return pod
}

// image gives a Pod another version.
func image(version string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) { pod.Spec.Containers[0].Image = "registry.k8s.io/etcd:" + version }
}

// do asks the member as an administrator.
func (m *member) do(ask func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	pair, err := tls.LoadX509KeyPair(m.cluster.authority.at("healthcheck-client.crt"), m.cluster.authority.at("healthcheck-client.key"))
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", m.client), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		RootCAs: m.cluster.authority.Pool(), Certificates: []tls.Certificate{pair}})))
	if err != nil {
		return err
	}
	defer conn.Close()
	return ask(ctx, conn)
}

func (m *member) must(t *testing.T, ask func(context.Context, *grpc.ClientConn) error) {
	t.Helper()
	if err := m.do(ask); err != nil {
		t.Fatalf("%s: %v", m.name, err)
	}
}

func (m *member) status(t *testing.T) *pb.StatusResponse {
	t.Helper()
	var answer *pb.StatusResponse
	m.must(t, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		answer, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	})
	return answer
}

func (m *member) put(t *testing.T, key, value string) {
	t.Helper()
	m.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		return err
	})
}

// get reads what the member itself has.
func (m *member) get(t *testing.T, key string) string {
	t.Helper()
	var answer *pb.RangeResponse
	m.must(t, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		answer, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(key), Serializable: true})
		return err
	})
	if len(answer.Kvs) == 0 {
		return ""
	}
	return string(answer.Kvs[0].Value)
}

// ready waits until the member has a leader and a quorum answers it.
func (m *member) ready(t *testing.T) {
	t.Helper()
	eventually(t, m.name+" is ready", func() error {
		return m.do(func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("x")})
			return err
		})
	})
}

func eventually(t *testing.T, what string, is func() error) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		err := is()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: not within a minute: %v", what, err)
		}
	}
}

// perch looks after the members, with less patience than on a node.
func (c *cluster) perch(edit ...func(*etcd.Config)) *etcd.Client {
	config := etcd.Config{Dir: filepath.Join(c.dir, "snapshots"), Timeout: patience}
	for _, e := range edit {
		e(&config)
	}
	return etcd.New(config)
}
