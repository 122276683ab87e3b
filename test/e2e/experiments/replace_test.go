//go:build experiment

package experiments

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	podsapi "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/node"
)

// way is how a Pod's manifest is replaced.
type way string

const (
	once      way = "rename over it"
	twice     way = "rename over it, once more at DELETED"
	removed   way = "remove it, add it at DELETED"
	killThen  way = "kill the API server, then twice"
	twiceKill way = "twice, kill the API server between"
	both      way = "replace the API server, and as it listens no more, then twice"
)

// replaced is a Pod that a node runs, and that gets one manifest after the other.
type replaced struct {
	n       *node.Node
	tl      *node.Timeline
	pod     corev1.Pod
	api     *replaced // the API server, where etcd is replaced
	file    string
	attempt int
}

func newReplaced(t *testing.T, n *node.Node, tl *node.Timeline, file string, manifest []byte) *replaced {
	r := &replaced{n: n, tl: tl, file: file}
	if err := yaml.UnmarshalStrict(manifest, &r.pod); err != nil {
		t.Fatal(err)
	}
	if r.pod.Annotations == nil {
		r.pod.Annotations = map[string]string{}
	}
	return r
}

// put writes the manifest under the next attempt.
func (r *replaced) put() error {
	r.attempt++
	r.pod.Annotations["perch/attempt"] = fmt.Sprint(r.attempt)
	content, err := yaml.Marshal(r.pod)
	if err != nil {
		return err
	}
	err = r.n.WriteManifest(r.file, content)
	r.tl.Add("=== rename %s attempt=%d", r.file, r.attempt)
	return err
}

// ready waits until the Pod is Ready as it was written last.
func (r *replaced) ready(ctx context.Context) (*corev1.Pod, error) {
	return r.n.WaitForPod(ctx, func(p *corev1.Pod) bool {
		return p.Name == r.name() && p.Annotations["perch/attempt"] == fmt.Sprint(r.attempt) && node.Ready(p)
	})
}

func (r *replaced) name() string { return r.pod.Name + "-" + r.n.Name }

// replace replaces the running Pod, and returns the one that came of it.
func (r *replaced) replace(ctx context.Context, w way) (*corev1.Pod, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deleted, err := r.watchDeleted(ctx)
	if err != nil {
		return nil, err
	}
	switch w {
	case killThen:
		err = errors.Join(killAPIServer(ctx, r.n, r.tl), r.put())
	case both:
		var ended <-chan error
		if ended, err = r.api.replaceAside(ctx); err == nil {
			defer func() { <-ended }()
			err = r.put()
		}
	case removed:
		err = r.n.RemoveManifest(r.file)
		r.tl.Add("=== remove %s", r.file)
	default:
		err = r.put()
	}
	if err != nil || w == once {
		return r.readyUnless(ctx, err)
	}
	select {
	case <-deleted:
		r.tl.Add("=== DELETED")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if w == twiceKill {
		if err := killAPIServer(ctx, r.n, r.tl); err != nil {
			return nil, err
		}
	}
	return r.readyUnless(ctx, r.put())
}

// replaceAside begins to replace the API server, and returns when it listens no more. The rest ends with a value in the channel.
func (r *replaced) replaceAside(ctx context.Context) (<-chan error, error) {
	ended := make(chan error, 1)
	go func() {
		_, err := r.replace(ctx, twice)
		ended <- err
	}()
	for ctx.Err() == nil {
		connection, err := net.DialTimeout("tcp", strings.TrimPrefix(r.n.APIServerURL, "https://"), time.Second)
		if err != nil {
			r.tl.Add("=== the API server listens no more")
			return ended, nil
		}
		_ = connection.Close()
		pause(ctx, 10*time.Millisecond)
	}
	return nil, errors.Join(ctx.Err(), <-ended)
}

func (r *replaced) readyUnless(ctx context.Context, err error) (*corev1.Pod, error) {
	if err != nil {
		return nil, err
	}
	return r.ready(ctx)
}

// watchDeleted returns, when the watch is complete, what gets a value as the kubelet says DELETED of the Pod.
func (r *replaced) watchDeleted(ctx context.Context) (<-chan struct{}, error) {
	deleted, watching, ended := make(chan struct{}, 8), make(chan struct{}, 1), make(chan error, 1)
	go func() {
		ended <- r.n.WatchPods(ctx, func(e node.PodEvent) {
			switch {
			case e.Type == podsapi.EventType_INITIAL_SYNC_COMPLETE:
				watching <- struct{}{}
			case e.Type == podsapi.EventType_DELETED && e.Pod.Name == r.name():
				deleted <- struct{}{}
			}
		})
	}()
	select {
	case <-watching:
		return deleted, nil
	case err := <-ended:
		return nil, err
	}
}

// killAPIServer ends the API server's container at once; the kubelet starts another.
func killAPIServer(ctx context.Context, n *node.Node, tl *node.Timeline) error {
	containers, err := n.Containers(ctx)
	if err != nil {
		return err
	}
	for _, c := range containers {
		if c.Metadata.Name == "kube-apiserver" && c.State.String() == "CONTAINER_RUNNING" {
			err = n.KillContainer(ctx, c.Id)
			tl.Add("=== kube-apiserver killed, error %v", err)
		}
	}
	return err
}
