package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const (
	// loadBalancerExample is relative to the directory of a test, which is three levels below the repository's root.
	loadBalancerExample = "../../../examples/configmaps/load-balancer"
	// loadBalancerPort is the port of the example's haproxy.
	loadBalancerPort = "8443"
)

// VirtualAddress returns the address that keepalived holds in a cluster with Options.InUse.
func (c *Cluster) VirtualAddress() string { return c.Switch.Address(10) }

// ReadLoadBalancerExample returns the files of the load balancer example by name, with this cluster's addresses.
func (c *Cluster) ReadLoadBalancerExample() (map[string]string, error) {
	entries, err := os.ReadDir(loadBalancerExample)
	if err != nil {
		return nil, err
	}
	// The hosts have the same numbers as in the example.
	subnet := strings.TrimSuffix(c.VirtualAddress(), "10")
	files := map[string]string{}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(loadBalancerExample, entry.Name()))
		if err != nil {
			return nil, err
		}
		files[entry.Name()] = strings.ReplaceAll(string(content), "192.0.2.", subnet)
	}
	return files, nil
}

// addLoadBalancer adds the example's Pods to the manifests of a node.
func (m *Member) addLoadBalancer(manifests map[string][]byte) error {
	dir := filepath.Join(m.KubeconfigDir, "load-balancer")
	return m.cluster.installLoadBalancer(dir, dir, manifests)
}

// installLoadBalancer writes the example's configuration to dir, and adds its Pods to manifests. A node without perch has no
// ConfigMaps, so they mount that directory, which the node knows as hostPath.
func (c *Cluster) installLoadBalancer(dir, hostPath string, manifests map[string][]byte) error {
	files, err := c.ReadLoadBalancerExample()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, name := range []string{"haproxy.cfg", "keepalived.conf", "check_apiserver.sh", "check_haproxy.sh"} {
		mode := os.FileMode(0o600)
		if strings.HasSuffix(name, ".sh") {
			mode = 0o700
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(files[name]), mode); err != nil {
			return err
		}
	}
	for _, name := range []string{"haproxy.yaml", "keepalived.yaml"} {
		var pod corev1.Pod
		if err := yaml.UnmarshalStrict([]byte(files[name]), &pod); err != nil {
			return fmt.Errorf("parse %s: %w", name, err)
		}
		pod.Namespace = metav1.NamespaceSystem
		pod.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hostPath}}
		if manifests[name], err = yaml.Marshal(pod); err != nil {
			return err
		}
	}
	return nil
}

// MeasureOutage opens five connections a second to the endpoint. The returned function ends that, and returns the longest
// time without an answer.
func (c *Cluster) MeasureOutage(ctx context.Context) (stop func() time.Duration) {
	client := &admin{url: c.URL, client: &http.Client{Timeout: time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // The request has no credential.
	}}}
	var mutex sync.Mutex
	var longest time.Duration
	lastAnswer := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	var requests sync.WaitGroup
	requests.Go(func() {
		for sleep(ctx, 200*time.Millisecond) {
			requests.Go(func() {
				if client.do(ctx, http.MethodGet, "/version", nil, nil) == nil {
					mutex.Lock()
					defer mutex.Unlock()
					longest = max(longest, time.Since(lastAnswer))
					lastAnswer = time.Now()
				}
			})
		}
	})
	return func() time.Duration {
		cancel()
		requests.Wait()
		return max(longest, time.Since(lastAnswer))
	}
}

// StartLoadBalancer writes the manifests of haproxy and keepalived, for a node whose other manifests kubeadm writes.
func (m *Member) StartLoadBalancer() error {
	manifests := map[string][]byte{}
	err := m.addLoadBalancer(manifests)
	for file, content := range manifests {
		err = errors.Join(err, m.WriteManifest(file, content))
	}
	return err
}
