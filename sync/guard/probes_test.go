package guard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

// probedPod returns a Pod on the host's network. Its first container has a command and, unless it is empty, a probe handler.
func probedPod(t *testing.T, command, handler string, sidecars ...string) render.Manifest {
	t.Helper()
	name, _, _ := strings.Cut(command, ",")
	if handler != "" {
		handler = "livenessProbe: {" + handler + "}"
	}
	manifest, err := render.Parse(name+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: main, image: "%[1]s:v1.37.2", command: [%s], ports: [{name: named, containerPort: 6443}],
    env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}], %s}, %s]
`, name, command, handler, strings.Join(sidecars, ",")))
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}

func TestCheck_ProbesMustReachTheirComponent(t *testing.T) {
	const (
		onNode     = "httpGet: {host: 192.0.2.1, port: named}"
		onPod      = "tcpSocket: {port: 6443}"
		onLoopback = "httpGet: {host: 127.0.0.1, port: 2381}"
		metrics    = "etcd, --listen-metrics-urls=http://127.0.0.1:2381"
		onlyLocal  = "kube-apiserver, --bind-address=127.0.0.1"
	)
	pods := func(manifests ...render.Manifest) render.Manifests { return manifests }
	server := probedPod(t, apiServer, onNode)
	balancer := probedPod(t, "haproxy", "")
	for name, tt := range map[string]struct {
		before, after render.Manifests
		want          string
	}{
		"a server on loopback":                    {pods(server), pods(probedPod(t, onlyLocal, onNode)), "connects to 192.0.2.1:6443, but kube-apiserver listens on 127.0.0.1:6443"},
		"a probe without a host":                  {pods(probedPod(t, apiServer, onPod)), pods(probedPod(t, onlyLocal, onPod)), "port 6443 of the Pod's address"},
		"another address":                         {pods(server), pods(probedPod(t, "kube-apiserver, --bind-address=192.0.2.2", onNode)), "listens on 192.0.2.2:6443"},
		"a lost port name":                        {pods(server), pods(probedPod(t, apiServer, "httpGet: {port: other}")), "names a port that the container does not have"},
		"no secure port":                          {pods(probedPod(t, scheduler, "grpc: {port: 10259}")), pods(probedPod(t, "kube-scheduler, --secure-port=0", "grpc: {port: 10259}")), "no port"},
		"etcd's metrics move":                     {pods(probedPod(t, metrics, onLoopback)), pods(probedPod(t, metrics+"0", onLoopback)), "127.0.0.1:23810"},
		"etcd's metrics leave loopback":           {pods(probedPod(t, metrics, onLoopback)), pods(probedPod(t, "etcd, --listen-metrics-urls=http://$(IP):2381", onLoopback)), "port 2381 of"},
		"an unchanged Pod does not take the port": {pods(server, balancer), pods(probedPod(t, onlyLocal, onNode), balancer), "127.0.0.1:6443"},

		"all addresses":            {pods(probedPod(t, metrics, onLoopback)), pods(probedPod(t, "etcd, '--listen-metrics-urls=http://[::]:2381'", onLoopback)), ""},
		"localhost":                {pods(probedPod(t, metrics, onLoopback)), pods(probedPod(t, "etcd, --listen-metrics-urls=http://localhost:2381", onLoopback)), ""},
		"the node's address":       {pods(server), pods(probedPod(t, "kube-apiserver, --bind-address=$(IP)", onNode)), ""},
		"an unknown address":       {pods(server), pods(probedPod(t, "kube-apiserver, --bind-address=$(OTHER)", onNode)), ""},
		"an unknown port":          {pods(server), pods(probedPod(t, "kube-apiserver, --secure-port=$(OTHER)", onNode)), ""},
		"a configuration file":     {pods(probedPod(t, metrics, onLoopback)), pods(probedPod(t, "etcd, --config-file=/etcd.yaml", onLoopback)), ""},
		"both move":                {pods(server), pods(probedPod(t, onlyLocal, "tcpSocket: {host: 127.0.0.1, port: 6443}")), ""},
		"it was not served before": {pods(probedPod(t, onlyLocal, onNode)), pods(probedPod(t, onlyLocal+", --v=2", onNode)), ""},
		"a sidecar":                {pods(server), pods(probedPod(t, onlyLocal, onNode, "{name: proxy, image: 'proxy:1'}")), ""},
		"a new Pod":                {pods(server), pods(probedPod(t, onlyLocal, onNode), balancer), ""},
		"a port of another Pod":    {pods(server, balancer), pods(probedPod(t, apiServer, "tcpSocket: {port: 8443}"), balancer), ""},
	} {
		t.Run(name, func(t *testing.T) {
			objections := checkProbeTargets(Change{Before: tt.before, After: tt.after})
			if (len(objections) > 0) != (tt.want != "") || !strings.Contains(fmt.Sprint(objections), tt.want) {
				t.Errorf("objections = %v, want %q", objections, tt.want)
			}
		})
	}
	t.Run("the override is the same on all nodes, and a drift repair needs none", func(t *testing.T) {
		change := Change{Before: pods(server), After: pods(probedPod(t, onlyLocal, onNode))}
		if objections := Check(change); len(objections) != 1 || objections[0].Of != "kube-system/kube-apiserver 1.37.2 with an unserved livenessProbe" {
			t.Errorf("objections = %v", objections)
		}
		change.IsDriftRepair = true
		if objections := Check(change); len(objections) > 0 {
			t.Errorf("objections to a drift repair = %v", objections)
		}
	})
}
