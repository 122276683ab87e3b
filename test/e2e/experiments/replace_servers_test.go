//go:build experiment

package experiments

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

// loneEtcd is an etcd with neither TLS nor an API server.
const loneEtcd = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: %[1]s
    args:
    - --name=one
    - --data-dir=/var/lib/etcd
    - --listen-client-urls=http://127.0.0.1:%[2]d
    - --advertise-client-urls=http://127.0.0.1:%[2]d
    - --listen-peer-urls=http://127.0.0.1:%[3]d
    - --initial-advertise-peer-urls=http://127.0.0.1:%[3]d
    - --initial-cluster=one=http://127.0.0.1:%[3]d
    readinessProbe: {periodSeconds: 1, httpGet: {host: 127.0.0.1, port: %[2]d, path: /readyz}}
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}]
  volumes: [{name: data, hostPath: {path: %[4]s, type: DirectoryOrCreate}}]
`

// TestReplaceLoneEtcd compares the ways to replace an etcd that no API server needs.
func TestReplaceLoneEtcd(t *testing.T) {
	n := standalone(t)
	tl := timeline(t)
	tl.FollowPods(n)
	r := newReplaced(t, n, tl, "etcd.yaml", fmt.Appendf(nil, loneEtcd, node.Etcd37, n.EtcdClient, n.EtcdPeer, n.EtcdDataDir))
	if err := r.put(); err != nil {
		t.Fatal(err)
	}
	etcd := node.WatchAbsence(t.Context(), plain(fmt.Sprintf("http://127.0.0.1:%d/health", n.EtcdClient)))
	defer etcd.Close()
	compare(t, 5, r, etcd, nil, once, twice, removed)
}

// TestReplaceEtcd does so for an etcd behind its own API server.
func TestReplaceEtcd(t *testing.T) {
	c := newControlPlane(t, nil)
	compare(t, 3, c.etcd, c.etcdAway, c.apiAway, once, twice, removed)
}

// TestReplaceEtcdSooner tries what shortens that: an API server that is not there refuses the kubelet at once, and one with a short
// --request-timeout does not let it wait for 34 s. An API server that is killed more than once is in back-off: its first round counts.
func TestReplaceEtcdSooner(t *testing.T) {
	for _, w := range []way{twiceKill, killThen, both} {
		t.Run(string(w), func(t *testing.T) {
			c := newControlPlane(t, nil)
			compare(t, 3, c.etcd, c.etcdAway, c.apiAway, w)
		})
	}
	t.Run("request timeout", func(t *testing.T) {
		c := newControlPlane(t, func(manifest []byte) []byte {
			return bytes.Replace(manifest, []byte("- --allow-privileged=true"), []byte("- --allow-privileged=true\n    - --request-timeout=5s"), 1)
		})
		compare(t, 3, c.etcd, c.etcdAway, c.apiAway, twice)
	})
}

// TestReplaceAPIServer does so for an API server.
func TestReplaceAPIServer(t *testing.T) {
	c := newControlPlane(t, nil)
	compare(t, 3, c.api, c.apiAway, nil, once, twice, removed)
}

// compare takes the ways in turn, so that a slow minute of the machine does not fall on one of them.
func compare(t *testing.T, rounds int, r *replaced, server, api *node.Absence, ways ...way) {
	results := map[way][]round{}
	for range rounds {
		for _, w := range ways {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			if !r.n.Standalone {
				settle(ctx, t, r)
			}
			results[w] = append(results[w], r.measure(ctx, t, w, server, api))
			cancel()
		}
	}
	for _, w := range ways {
		column := func(of func(round) time.Duration) string {
			var times []time.Duration
			for _, result := range results[w] {
				times = append(times, of(result))
			}
			return summary(times)
		}
		t.Logf("RESULT %s, %s: away %s; stop %s; between %s; start %s; API server away %s", r.pod.Name, w,
			column(func(r round) time.Duration { return r.away }), column(func(r round) time.Duration { return r.stop }),
			column(func(r round) time.Duration { return r.between }), column(func(r round) time.Duration { return r.start }),
			column(func(r round) time.Duration { return r.api }))
	}
}

// controlPlane is a node's, in which etcd or the API server is replaced.
type controlPlane struct {
	etcd, api         *replaced
	etcdAway, apiAway *node.Absence
}

func newControlPlane(t *testing.T, changeAPIServer func([]byte) []byte) *controlPlane {
	n := node.Start(t, node.Options{})
	tl := timeline(t)
	manifests := exampleManifests(t, n)
	if changeAPIServer != nil {
		before := manifests["kube-apiserver.yaml"]
		manifests["kube-apiserver.yaml"] = changeAPIServer(before)
		if bytes.Equal(before, manifests["kube-apiserver.yaml"]) {
			t.Fatal("the API server's manifest did not change")
		}
	}
	c := &controlPlane{
		etcd: newReplaced(t, n, tl, "etcd.yaml", manifests["etcd.yaml"]),
		api:  newReplaced(t, n, tl, "kube-apiserver.yaml", manifests["kube-apiserver.yaml"]),
	}
	c.etcd.api = c.api
	for _, r := range []*replaced{c.etcd, c.api} {
		if err := r.put(); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"kube-controller-manager.yaml", "kube-scheduler.yaml"} {
		if err := n.WriteManifest(name, manifests[name]); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	awaitReadyPods(ctx, t, n, 4)
	tl.FollowPods(n)
	c.etcdAway, c.apiAway = node.WatchAbsence(t.Context(), n.EtcdHealthy), node.WatchAbsence(t.Context(), n.APIServerReady)
	t.Cleanup(c.etcdAway.Close)
	t.Cleanup(c.apiAway.Close)
	return c
}

// settle waits until the mirror of the Pod is the one of its last attempt, and a while.
func settle(ctx context.Context, t *testing.T, r *replaced) {
	t.Helper()
	for {
		var mirror corev1.Pod
		err := r.n.APIGet(ctx, "/api/v1/namespaces/kube-system/pods/"+r.name(), &mirror)
		if err == nil && mirror.Annotations["perch/attempt"] == fmt.Sprint(r.attempt) {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("the mirror of %s is not up to date: %v", r.pod.Name, err)
		}
		pause(ctx, 500*time.Millisecond)
	}
	awaitReadyPods(ctx, t, r.n, 4)
	pause(ctx, 10*time.Second)
}

func plain(url string) func(context.Context) error {
	client := &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s", response.Status)
		}
		return nil
	}
}
