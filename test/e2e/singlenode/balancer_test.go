//go:build e2e

package singlenode

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// The kubelet reaches its API server by a load balancer, which is a Pod of the cluster: after a power cut each would wait for the other.
func TestAStandInForALoadBalancer(t *testing.T) {
	t.Parallel()
	haproxy, err := built.Haproxy()
	if err != nil {
		t.Fatal(err)
	}
	r := controlPlane(t, node.Options{Name: "balanced-1"}, "deadline: 2m, soak: 3s")
	if _, err := r.n.MountVolumes(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := balancer{address: fmt.Sprintf("%s:%d", r.n.IP, r.freePort()), haproxy: haproxy}
	r.tl.FollowProbe("the load balancer", b.answers)
	r.sub("Bootstrap", (*rig).bootstrap)
	r.sub("ANormalPod", b.isAPod)
	r.sub("ItsStandIn", b.getsAStandIn)
	r.sub("PowerCut", b.comesBack)
}

const fillerPath = podsPath + "/filler"

// fill has the node be full, but for what the control plane needs: a Pod that comes with requests would push it out.
func (r *rig) fill() {
	r.Helper()
	var this corev1.Node
	if err := r.n.APIGet(r.Context(), "/api/v1/nodes/"+r.n.Name, &this); err != nil {
		r.Fatal(err)
	}
	share := func(name corev1.ResourceName) resource.Quantity {
		return *resource.NewMilliQuantity(this.Status.Allocatable.Name(name, resource.DecimalSI).MilliValue()/100*95, resource.DecimalSI)
	}
	pod := corev1.Pod{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}, ObjectMeta: metav1.ObjectMeta{Name: "filler", Namespace: "kube-system"}, Spec: corev1.PodSpec{
		NodeName: r.n.Name, HostNetwork: true, AutomountServiceAccountToken: new(false), Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		Containers: []corev1.Container{{Name: "filler", Image: node.PauseImage, Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: share(corev1.ResourceCPU)}}}},
	}}
	if err := r.n.APICreate(r.Context(), podsPath, pod); err != nil {
		r.Fatal(err)
	}
	r.until(time.Minute, "the node is full", r.isFull)
}

func (r *rig) isFull() bool {
	var pod corev1.Pod
	return r.n.APIGet(r.Context(), fillerPath, &pod) == nil && pod.Status.Phase == corev1.PodRunning && len(pod.Status.ContainerStatuses) == 1 && pod.Status.ContainerStatuses[0].Ready
}

type balancer struct{ address, haproxy string }

const balancerConfig = `defaults
  mode tcp
  timeout connect 1s
  timeout client 1h
  timeout server 1h
listen api
  bind %s
  server this %s:%d
`

// answers reports whether the API server is reached through it.
func (b balancer) answers(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+b.address+"/readyz", nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // it is only asked whether it answers
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// isAPod has the API server make it. Its program and the libraries are this machine's.
func (b balancer) isAPod(r *rig) {
	config := corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Name: "haproxy", Namespace: "kube-system"},
		Data: map[string]string{"haproxy.cfg": fmt.Sprintf(balancerConfig, b.address, r.n.IP, r.n.APIServer)}}
	pod := corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: haproxy, namespace: kube-system, labels: {app: haproxy}}
spec:
  nodeName: %s
  hostNetwork: true
  automountServiceAccountToken: false
  tolerations: [{operator: Exists}]
  containers:
  - name: haproxy
    image: perch.test/app:1
    command: [/haproxy/usr/sbin/haproxy, -db, -f, /config/haproxy.cfg]
    env: [{name: LD_LIBRARY_PATH, value: /haproxy/usr/lib/x86_64-linux-gnu:/haproxy/usr/lib/aarch64-linux-gnu}]
    readinessProbe: {tcpSocket: {port: %s}, periodSeconds: 1}
    volumeMounts:
    - {name: config, mountPath: /config, readOnly: true}
    - {name: haproxy, mountPath: /haproxy, readOnly: true}
    - {name: lib, mountPath: /lib, readOnly: true}
    - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
  - {name: config, configMap: {name: haproxy}}
  - {name: haproxy, hostPath: {path: %s}}
  - {name: lib, hostPath: {path: /usr/lib}}
  - {name: lib64, hostPath: {path: /usr/lib64}}
`, r.n.Name, b.address[strings.LastIndex(b.address, ":")+1:], b.haproxy)), &pod); err != nil {
		r.Fatal(err)
	}
	r.until(2*time.Minute, "the API server takes the Pod", func() bool { // once there is the service account that Pods have by default
		err := r.n.APICreate(r.Context(), podsPath, pod)
		return err == nil
	})
	if err := r.n.APICreate(r.Context(), "/api/v1/namespaces/kube-system/configmaps", config); err != nil {
		r.Fatal(err)
	}
	r.until(3*time.Minute, "the load balancer answers", func() bool { return b.answers(r.Context()) == nil })
}

// getsAStandIn lets perch write it. Two of them can share a port.
func (b balancer) getsAStandIn(r *rig) {
	if code, out := r.perch("init", "--pod", "kube-system/haproxy", "--into", r.git.Dir); code != 0 {
		r.Fatalf("perch init ends with %d: %s", code, out)
	}
	r.edit("standins/haproxy/pod.yaml", "  annotations:\n", "  annotations:\n    perch/stands-in-until: ready\n")
	r.edit("perch.yaml", "overlays:\n", "overlays:\n- {path: standins/haproxy, nodeSelector: {}}\n")
	r.start()
	commit := r.pushed("a stand-in for the load balancer")
	r.until(2*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	if _, runs := r.manifests()["haproxy-standin.yaml"]; runs {
		r.Error("the stand-in runs beside the regular Pod")
	}
}

func (b balancer) comesBack(r *rig) {
	file := filepath.Join(r.n.KubeconfigDir, "kubelet.conf")
	config, err := os.ReadFile(file)
	if err != nil {
		r.Fatal(err)
	}
	direct := fmt.Sprintf("%s:%d", r.n.IP, r.n.APIServer)
	if !strings.Contains(string(config), direct) {
		r.Fatalf("the kubelet's kubeconfig does not name %s:\n%s", direct, config)
	}
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(config), direct, b.address)), 0o600); err != nil {
		r.Fatal(err)
	}
	r.fill()
	cut := time.Now()
	r.reboot()
	r.until(5*time.Minute, "the stand-in serves", func() bool { return b.answers(r.Context()) == nil })
	r.tl.Add("test   the API server is reached %s after the power cut", time.Since(cut).Round(time.Second))
	r.until(5*time.Minute, "the regular Pod has taken over", func() bool {
		_, standsIn := r.manifests()["haproxy-standin.yaml"]
		return !standsIn && b.answers(r.Context()) == nil
	})
	r.until(time.Minute, "nobody was evicted", r.isFull)
	r.tl.Add("test   the normal load balancer serves %s after the power cut", time.Since(cut).Round(time.Second))
}
