package health

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
)

func TestReplaceAndAwaitTermination_AsksTheRuntimeWithoutPodsAPI(t *testing.T) {
	t.Parallel()
	type list = []*criv1.PodSandbox
	stop := func(sandbox *criv1.PodSandbox) *criv1.PodSandbox {
		sandbox.State = criv1.PodSandboxState_SANDBOX_NOTREADY
		return sandbox
	}
	old, stopped, ancient := sandboxOf("u2", "d2", "2"), stop(sandboxOf("u2", "d2", "2")), stop(sandboxOf("u1", "d1", "1"))
	for name, test := range map[string]struct {
		before, after                                     list
		isUnresponsive, isInitializing, isShutdown, wants bool
	}{
		"stopped":           {before: list{ancient, old}, after: list{ancient, stopped}, wants: true},
		"removed":           {before: list{old}, wants: true},
		"still running":     {before: list{old}, after: list{old}},
		"stopped before":    {before: list{stopped}, after: list{stopped}},
		"other version":     {before: list{sandboxOf("u1", "d1", "1")}},
		"ready successor":   {before: list{old}, after: list{stopped, sandboxOf("u3", "d3", "3")}},
		"stopped successor": {before: list{old}, after: list{stopped, stop(sandboxOf("u3", "d3", "3"))}},
		"unresponsive":      {before: list{old}, isUnresponsive: true},
		"initializing":      {before: list{old}, isInitializing: true},
		"shutdown":          {before: list{old}, isShutdown: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var writes atomic.Int32
			cri := &runtime{listSandboxes: func() list {
				if writes.Load() == 0 {
					return test.before
				}
				return test.after
			}}
			var config Config
			if test.isUnresponsive {
				config.Healthz, _ = apiServerThat(t, http.StatusInternalServerError)
			}
			if test.isShutdown {
				config.KubeletAPI = podsServer(t, kubelettest.NewAuthority(t), kubelettest.PodList(endedPod()))
			}
			n := newTestNode(t, nil, cri, config)
			if test.isInitializing {
				useKubeconfig(t, n, http.StatusInternalServerError)
			}
			timeout := 2 * CleanupDelay
			if test.wants {
				timeout *= 30
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			got, err := n.ReplaceAndAwaitTermination(ctx, wanted(t, "")[0], func() error {
				writes.Add(1)
				return nil
			})
			if got != test.wants || err != nil || writes.Load() != 1 {
				t.Errorf("got %t, %v after %d writes, want %t after one", got, err, writes.Load(), test.wants)
			}
		})
	}
}

func TestReplaceAndAwaitTermination_CountsTheCleanupDelayDuringALongWrite(t *testing.T) {
	t.Parallel()
	var isWritten atomic.Bool
	n := newTestNode(t, nil, &runtime{listSandboxes: func() []*criv1.PodSandbox {
		if isWritten.Load() {
			return nil
		}
		return []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
	}}, Config{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	got, err := n.ReplaceAndAwaitTermination(ctx, wanted(t, "")[0], func() error {
		isWritten.Store(true)
		time.Sleep(2 * CleanupDelay)
		time.AfterFunc(CleanupDelay, cancel) // A delay that began only now would end later.
		return nil
	})
	if !got || err != nil {
		t.Errorf("got %t, %v, want the termination", got, err)
	}
}
