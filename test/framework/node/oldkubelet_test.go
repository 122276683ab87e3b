//go:build e2e

package node

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	podsapi "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

// TestAnOldKubeletIsOldAndShowsItsPods holds that such a node is what it says, and that the harness sees its Pods come and go.
func TestAnOldKubeletIsOldAndShowsItsPods(t *testing.T) {
	n := Start(t, Options{Standalone: true, Kubelet: OldKubelet})
	log, err := os.ReadFile(n.KubeletLog)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(log), `kubeletVersion="v`+OldKubelet+".") {
		t.Errorf("the kubelet's log does not say that it is %s", OldKubelet)
	}
	if _, err := os.Stat(n.PodsSocket()); err == nil {
		t.Error("the kubelet has a Pods API")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	events, end := record(ctx, n)
	defer end()
	// The watch starts in the background, and must see the node while it is still empty.
	events.await(ctx, t, func(e PodEvent) bool { return e.Type == podsapi.EventType_INITIAL_SYNC_COMPLETE })
	if err := runPod(ctx, n); err != nil {
		t.Fatal(err)
	}
	events.await(ctx, t, func(e PodEvent) bool { return e.Type == podsapi.EventType_ADDED && e.Pod.Name == "app-perch-1" })
	events.await(ctx, t, func(e PodEvent) bool { return Ready(&e.Pod) })
	if err := n.RemoveManifest("app.yaml"); err != nil {
		t.Fatal(err)
	}
	events.await(ctx, t, func(e PodEvent) bool { return e.Type == podsapi.EventType_DELETED && e.Pod.Name == "app-perch-1" })
	end()
	if events.list[0].Type != podsapi.EventType_INITIAL_SYNC_COMPLETE {
		t.Errorf("the first event of an empty node is %v", events.list[0].Type)
	}
}

func TestANodeOfAKubeletWeLackIsRefused(t *testing.T) {
	if n, err := New(t.Context(), Options{Standalone: true, Kubelet: "1.2"}); err == nil {
		_ = n.Stop()
		t.Error("there is a kubelet 1.2")
	}
}

// recorded are the events of a watch, in their order.
type recorded struct {
	mutex sync.Mutex
	list  []PodEvent
}

// record watches n until end, which waits for it.
func record(ctx context.Context, n *Node) (events *recorded, end func()) {
	events = &recorded{}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = n.WatchPods(ctx, func(e PodEvent) {
			events.mutex.Lock()
			defer events.mutex.Unlock()
			events.list = append(events.list, e)
		})
	}()
	return events, func() { cancel(); <-ended }
}

func (r *recorded) await(ctx context.Context, t *testing.T, is func(PodEvent) bool) {
	t.Helper()
	for {
		r.mutex.Lock()
		seen := slices.Clone(r.list)
		r.mutex.Unlock()
		if slices.ContainsFunc(seen, is) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("no such event among %d", len(seen))
		}
		wait(ctx, 50*time.Millisecond)
	}
}
