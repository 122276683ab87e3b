package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	clusterSoak = 20 * time.Second
	// These arguments keep a Pod healthy, but take the endpoint or the webhook away.
	losesEndpoint = "--secure-port=7443"
	losesWebhook  = "--proxy"
)

// usedCluster is a node with an API server and a virtual address, and the rest of its cluster.
type usedCluster struct {
	*machine
	// isEndpointDown reports whether a request to the endpoint fails regardless of the manifests.
	isEndpointDown func() bool
	isNodeAddress  bool
	isEtcdDown     bool
	// webhookErr fails each dry run regardless of the manifests, and peerErr is the result of asking the other nodes.
	webhookErr, peerErr error
	// accessErr, if not nil, returns the result of the agent's requests regardless of the manifests.
	accessErr func() error
	// writeErr, if not nil, returns the result of one of the agent's writes, and peerWrites those on the other nodes.
	writeErr   func(write string) error
	peerWrites func() []clusterchecks.WriteResults

	endpointRequests, dryRuns, accessRequests int
	// onHealthCheck is called at the start of each health check.
	onHealthCheck func()
}

// runUsedCluster runs a test with a fake clock, on a node that has confirmed its first revision.
func runUsedCluster(t *testing.T, name string, test func(*testing.T, *usedCluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &usedCluster{machine: newMachine(t), isEndpointDown: func() bool { return false }, onHealthCheck: func() {}}
			c.connect()
			c.mustApply(newUsedRevision(t, "c1", nil), lifecycle.Confirmed)
			c.endpointRequests, c.dryRuns, c.accessRequests = 0, 0, 0
			test(t, c)
		})
	})
}

func (c *usedCluster) connect() {
	c.Dependencies.Prober = c
	c.rebuild()
	c.judge = c.checkHealth
}

// newUsedRevision returns a control plane and the Pod vip, with further arguments by Pod.
func newUsedRevision(t *testing.T, commit string, arguments map[string]string) state.Revision {
	t.Helper()
	r := revision(commit)
	r.ContentID = "content-" + commit
	for _, name := range []string{"kube-apiserver", "kube-scheduler", "vip"} {
		args := arguments[name]
		if name == "vip" && !strings.Contains(args, "--address") {
			args = "--address=192.0.2.10, " + args
		}
		version := cmp.Or(arguments["version"], "v1.36.3")
		manifest, err := render.Parse(name+".yaml", []byte(pod(name, name+":"+version)+"    command: ["+name+"]\n    args: ["+args+"]\n"))
		if err != nil {
			t.Fatal(err)
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Digest = r.Manifests.Digest()
	return r
}

func (c *usedCluster) hasArgument(argument string) bool {
	return slices.ContainsFunc([]string{"kube-apiserver.yaml", "vip.yaml", "etcd.yaml"}, func(file string) bool {
		return strings.Contains(c.files(), file) && slices.Contains(c.read(file).Pod.Spec.Containers[0].Args, argument)
	})
}

// checkHealth finds every Pod healthy.
func (c *usedCluster) checkHealth(ctx context.Context, want health.DesiredState) error {
	c.onHealthCheck()
	for started := time.Now(); want.CheckCluster != nil; {
		isWorking, err := want.CheckCluster(ctx, true, func(render.Manifest) int32 { return 0 })
		if err != nil || (isWorking && time.Since(started) >= clusterSoak) || !wait.Sleep(ctx, time.Second) {
			return cmp.Or(err, ctx.Err())
		}
	}
	return ctx.Err()
}

func (c *usedCluster) FindEndpoint(context.Context, render.Manifests) (health.Endpoint, error) {
	endpoint := kubeapi.Endpoint{URL: "https://api.example.com:6443", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.10")}}
	return health.Endpoint{Endpoint: endpoint, IsNodeAddress: c.isNodeAddress}, nil
}

func (c *usedCluster) CheckEndpoint(context.Context, kubeapi.Endpoint) error {
	c.endpointRequests++
	if c.isEndpointDown() || c.hasArgument(losesEndpoint) {
		return errors.New("no route to host")
	}
	return nil
}

func (c *usedCluster) CheckAdmission(context.Context, render.Manifests) error {
	c.dryRuns++
	if c.hasArgument(losesWebhook) {
		return errors.New("failed calling webhook")
	}
	return c.webhookErr
}

func (c *usedCluster) CheckPeerAdmission(context.Context, render.Manifests) error { return c.peerErr }

func (c *usedCluster) IsListening(context.Context, controlplane.Endpoint) bool { return !c.isEtcdDown }

func (c *usedCluster) isBlocked(r state.Revision) bool {
	return c.Store.State().Rejection(r.Digest) != nil
}

func TestRollout_KeepsTheEndpoint(t *testing.T) {
	for _, pod := range []string{"vip", "kube-apiserver"} {
		runUsedCluster(t, "a loss through "+pod+" is rolled back and blocked, until the printed override", func(t *testing.T, c *usedCluster) {
			next := newUsedRevision(t, "c2", map[string]string{pod: losesEndpoint})
			started := time.Now()
			c.mustApply(next, lifecycle.RolledBack, "https://api.example.com:6443", "other nodes may already run this commit, so revert it")
			if took := time.Since(started); took < 30*time.Second || took > 32*time.Second || !c.isBlocked(next) {
				t.Errorf("the rollback came after %s, and has blocked the revision: %t", took, c.isBlocked(next))
			}
			override := guard.ControlPlaneEndpoint.OverrideFor(next.ContentID)
			c.mustApply(next, lifecycle.Refused, override.Of)
			next.Overrides = []nodeselect.Override{override}
			c.mustApply(next, lifecycle.Confirmed)
		})
	}
	runUsedCluster(t, "another change of the control plane does not ask", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": "--v=2", "kube-scheduler": "--v=2"}), lifecycle.Confirmed)
		if c.endpointRequests > 0 {
			t.Errorf("the endpoint got %d requests", c.endpointRequests)
		}
	})
	runUsedCluster(t, "single failures neither skip the check nor restart the soak", func(t *testing.T, c *usedCluster) {
		c.isEndpointDown = func() bool { return c.endpointRequests%3 != 0 }
		started := time.Now()
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"}), lifecycle.Confirmed)
		if took := time.Since(started); took < clusterSoak || took > clusterSoak+5*time.Second {
			t.Errorf("the change took %s, want little more than the soak", took)
		}
	})
	runUsedCluster(t, "an answer early in the soak is not enough", func(t *testing.T, c *usedCluster) {
		c.isEndpointDown = func() bool { return c.endpointRequests > 10 }
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"}), lifecycle.RolledBack)
	})
	runUsedCluster(t, "an endpoint that was down before is not required", func(t *testing.T, c *usedCluster) {
		c.isEndpointDown = func() bool { return true }
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"}), lifecycle.Confirmed)
	})
	for name, resume := range map[string]func(*usedCluster, state.Revision){
		"it returns": func(c *usedCluster, _ state.Revision) { c.isEndpointDown = func() bool { return false } },
		"an operator retries": func(c *usedCluster, next state.Revision) {
			if retried, err := c.Retry([]string{next.Digest}); err != nil || len(retried) != 1 {
				c.t.Errorf("Retry() = %v, %v", retried, err)
			}
		},
	} {
		runUsedCluster(t, "an endpoint that stays down keeps the revision waiting until "+name, func(t *testing.T, c *usedCluster) {
			c.onHealthCheck = func() { c.isEndpointDown = func() bool { return true } }
			next := newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"})
			c.mustApply(next, lifecycle.RolledBack)
			c.onHealthCheck = func() {}
			time.Sleep(24 * time.Hour)
			c.mustApply(next, lifecycle.Refused, "is not retried while the control-plane endpoint is down")
			resume(c, next)
			c.mustApply(next, lifecycle.Confirmed)
		})
	}
	runUsedCluster(t, "the check outlasts a restart of the agent", func(t *testing.T, c *usedCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		c.onHealthCheck = cancel
		if outcome, _ := c.Apply(ctx, newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint})); outcome != lifecycle.Interrupted {
			t.Fatalf("outcome = %s, want an interruption", outcome)
		}
		c.stop()
		c.start()
		c.connect()
		if outcome, err := c.Resume(t.Context()); outcome != lifecycle.RolledBack {
			t.Errorf("outcome = %s, %v; want a rollback", outcome, err)
		}
	})
	runUsedCluster(t, "a Pod that was unhealthy before does not delay the rollback", func(t *testing.T, c *usedCluster) {
		c.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{"kube-scheduler.yaml": "it is not ready"}, nil
		}
		c.judge = func(ctx context.Context, want health.DesiredState) error {
			if want.Running.Of("kube-scheduler.yaml") == nil {
				return c.checkHealth(ctx, want)
			}
			if c.hasArgument(losesEndpoint) {
				t.Error("the change waits for the unhealthy Pod while the endpoint is down")
			}
			return &health.UnhealthyError{Reason: "it is not ready"}
		}
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": losesEndpoint}), lifecycle.RolledBack, "control-plane endpoint")
	})
}

func TestRollout_RefusesToDropTheEndpointsAddress(t *testing.T) {
	wrongAddress := map[string]string{"vip": "--address=192.0.2.20, " + losesEndpoint}
	runUsedCluster(t, "the printed override also lifts the check after the change", func(t *testing.T, c *usedCluster) {
		next := newUsedRevision(t, "c2", wrongAddress)
		override := guard.ControlPlaneEndpoint.OverrideFor(next.ContentID)
		c.mustApply(next, lifecycle.Refused, "push a revert", "Pod kube-system/vip names that address", override.Of)
		next.Overrides = []nodeselect.Override{guard.ControlPlaneEndpoint.OverrideFor("other")}
		c.mustApply(next, lifecycle.Refused)
		next.Overrides = []nodeselect.Override{override}
		c.mustApply(next, lifecycle.Confirmed)
	})
	runUsedCluster(t, "a refused commit does not slip through during an outage", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", wrongAddress), lifecycle.Refused)
		c.isEndpointDown = func() bool { return true }
		c.mustApply(newUsedRevision(t, "c2", wrongAddress), lifecycle.Refused)
	})
	runUsedCluster(t, "an address that does not answer may go", func(t *testing.T, c *usedCluster) {
		c.isEndpointDown = func() bool { return true }
		c.mustApply(newUsedRevision(t, "c2", wrongAddress), lifecycle.Confirmed)
	})
	runUsedCluster(t, "the address of a node may go", func(t *testing.T, c *usedCluster) {
		c.isNodeAddress = true
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": "--address=192.0.2.20"}), lifecycle.Confirmed)
	})
}

func TestRollout_KeepsAdmission(t *testing.T) {
	runUsedCluster(t, "a good change sends two dry runs, and another Pod's change none", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-scheduler": "--v=2"}), lifecycle.Confirmed)
		c.mustApply(newUsedRevision(t, "c3", map[string]string{"kube-apiserver": "--v=2"}), lifecycle.Confirmed)
		if c.dryRuns != 2 {
			t.Errorf("there were %d dry runs, want 2", c.dryRuns)
		}
	})
	for name, peerErr := range map[string]error{"a peer gets a verdict": nil, "there is no peer": health.ErrAdmissionUnknown} {
		runUsedCluster(t, "the second rollback blocks if "+name, func(t *testing.T, c *usedCluster) {
			c.peerErr = peerErr
			next := newUsedRevision(t, "c2", map[string]string{"kube-apiserver": losesWebhook})
			c.mustApply(next, lifecycle.RolledBack, "no longer admits Pods", "failed calling webhook")
			c.mustApply(next, lifecycle.Refused, "backing off")
			time.Sleep(time.Hour)
			if c.mustApply(next, lifecycle.RolledBack); !c.isBlocked(next) {
				t.Error("the revision is not blocked")
			}
		})
	}
	runUsedCluster(t, "a failure on another node too is a warning", func(t *testing.T, c *usedCluster) {
		c.onHealthCheck = func() { c.webhookErr, c.peerErr = errors.New("no endpoints"), errors.New("no endpoints") }
		next := newUsedRevision(t, "c2", map[string]string{"kube-apiserver": "--v=2"})
		c.mustApply(next, lifecycle.Confirmed)
		hasWarning := func() bool {
			return slices.ContainsFunc(c.Warnings(t.Context(), next), func(w state.Warning) bool { return w.Kind == state.WarningAdmission })
		}
		if !hasWarning() {
			t.Error("there is no warning")
		}
		if time.Sleep(time.Hour); hasWarning() {
			t.Error("the warning has lasted for an hour")
		}
	})
	for name, test := range map[string]struct {
		outage  time.Duration
		peerErr error
		want    lifecycle.Outcome
	}{
		"a webhook may take 30 seconds to recover":      {30 * time.Second, nil, lifecycle.Confirmed},
		"a minute is too long if a peer gets a verdict": {time.Minute, nil, lifecycle.RolledBack},
		"the only API server waits for two minutes":     {115 * time.Second, health.ErrAdmissionUnknown, lifecycle.Confirmed},
		"the only API server waits no longer":           {130 * time.Second, health.ErrAdmissionUnknown, lifecycle.RolledBack},
	} {
		runUsedCluster(t, name, func(t *testing.T, c *usedCluster) {
			c.peerErr = test.peerErr
			c.judge = func(ctx context.Context, want health.DesiredState) error {
				recoversAt := time.Now().Add(test.outage)
				check := want.CheckCluster
				if check == nil {
					return nil
				}
				want.CheckCluster = func(ctx context.Context, isHealthy bool, count func(render.Manifest) int32) (bool, error) {
					if c.webhookErr = nil; time.Now().Before(recoversAt) {
						c.webhookErr = errors.New("no endpoints")
					}
					return check(ctx, isHealthy, count)
				}
				return c.checkHealth(ctx, want)
			}
			c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": "--v=2"}), test.want)
		})
	}
	runUsedCluster(t, "a webhook that was down before is not required", func(t *testing.T, c *usedCluster) {
		c.webhookErr = errors.New("no endpoints")
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": "--v=2"}), lifecycle.Confirmed)
	})
}

func TestRollout_ChecksTheClusterOnlyForReversibleUpdates(t *testing.T) {
	newHarmfulRevision := func(t *testing.T, version string) state.Revision {
		return newUsedRevision(t, "c3", map[string]string{"kube-apiserver": losesWebhook, "vip": losesEndpoint, "version": version})
	}
	runUsedCluster(t, "an operator's rollback", func(t *testing.T, c *usedCluster) {
		next := newHarmfulRevision(t, "")
		next.Source = state.SourceOperator
		c.mustApply(next, lifecycle.Confirmed)
	})
	runUsedCluster(t, "a change with --alone", func(t *testing.T, c *usedCluster) {
		c.IsAlone = func() bool { return true }
		c.mustApply(newHarmfulRevision(t, ""), lifecycle.Confirmed)
	})
	runUsedCluster(t, "--alone during the change", func(t *testing.T, c *usedCluster) {
		c.IsAlone = func() bool { return c.hasArgument(losesEndpoint) }
		c.mustApply(newHarmfulRevision(t, ""), lifecycle.Confirmed)
	})
	runUsedCluster(t, "the final step of an upgrade", func(t *testing.T, c *usedCluster) {
		c.mustApply(newHarmfulRevision(t, "v1.37.2"), lifecycle.Confirmed)
	})
	runUsedCluster(t, "a change that replaces a failed one", func(t *testing.T, c *usedCluster) {
		c.judge = func(context.Context, health.DesiredState) error {
			return &health.UnhealthyError{Reason: "the disk is slow"}
		}
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"}), lifecycle.Degraded)
		c.judge = c.checkHealth
		c.mustApply(newHarmfulRevision(t, ""), lifecycle.Confirmed)
	})
	runUsedCluster(t, "a drift repair", func(t *testing.T, c *usedCluster) {
		c.write("vip.yaml", pod("vip", "vip:edited"))
		if outcome, err := c.Heal(t.Context()); outcome != lifecycle.Confirmed || c.endpointRequests > 0 {
			t.Errorf("outcome = %s, %v, after %d requests to the endpoint", outcome, err, c.endpointRequests)
		}
	})
}

func (c *usedCluster) CheckKMS(context.Context, render.Manifests) error { return errors.ErrUnsupported }

func TestAdmission_FollowsAChangeOfATunnel(t *testing.T) {
	runUsedCluster(t, "another Pod cuts the API server off from its webhooks", func(t *testing.T, c *usedCluster) {
		withTunnel := func(commit, argument string) state.Revision {
			return newUsedRevision(t, commit, map[string]string{"kube-apiserver": "--egress-selector-config-file=/egress.yaml", "vip": argument})
		}
		c.mustApply(withTunnel("c2", ""), lifecycle.Confirmed)
		c.mustApply(withTunnel("c3", "--verbose"), lifecycle.Confirmed)
		started := time.Now()
		c.mustApply(withTunnel("c4", losesWebhook), lifecycle.RolledBack)
		if waited := time.Since(started); waited < 2*time.Minute {
			t.Errorf("the tunnel has had only %s", waited)
		}
	})
}
