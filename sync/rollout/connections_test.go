package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_WaitsForTheListenerOfAMovedProbe(t *testing.T) {
	probes := func(port string) hostPod {
		return hostPod{name: "kube-apiserver", container: "livenessProbe: {httpGet: {host: 127.0.0.1, port: " + port + "}}"}
	}
	balancer := hostPod{name: "haproxy"}
	becomes := func(want string, server hostPod, edit func(*hostPod), others ...hostPod) hostCase {
		if edit != nil {
			edit(&server)
		}
		return hostCase{before: []hostPod{probes("6443"), balancer}, after: append(others, server, balancer), want: want}
	}
	wrong := probes("CLOSED")
	runHostCases(t, lifecycle.Held, map[string]hostCase{
		"a wrong port":          becomes("the probe connects to 127.0.0.1:CLOSED", wrong, nil),
		"a wrong name":          becomes("names a port that the container does not have", probes("other"), nil),
		"beside another change": becomes("127.0.0.1:CLOSED", wrong, nil, hostPod{name: "kube-scheduler"}),

		"another Pod listens":    becomes("", probes("OPEN"), nil),
		"the server moves too":   becomes("", wrong, func(p *hostPod) { p.flags = "--secure-port=CLOSED" }),
		"a sidecar":              becomes("", wrong, func(p *hostPod) { p.sidecar = "{name: health, image: 'health:1'}" }),
		"an init container":      becomes("", wrong, func(p *hostPod) { p.spec = "initContainers: [{name: nat, image: 'nat:1'}]" }),
		"its own network":        becomes("", wrong, func(p *hostPod) { p.hasOwnNetwork = true }),
		"a new Pod":              becomes("", wrong, nil, hostPod{name: "health"}),
		"a new component's port": becomes("", wrong, nil, hostPod{name: "kube-scheduler", flags: "--secure-port=CLOSED"}),
		"the probe has not moved": {
			before: []hostPod{wrong, balancer}, after: []hostPod{{name: wrong.name, container: wrong.container, flags: "--v=2"}, balancer},
		},
	})
	t.Run("a probe that a guard refuses does not wait too", func(t *testing.T) {
		n := newHostNode(t)
		n.mustApply(n.newCommit(probes("6443")), lifecycle.Confirmed)
		if preview, err := n.Preview(t.Context(), n.newCommit(wrong), false); err != nil || len(preview.Objections) != 1 {
			t.Errorf("Preview() = %v, %v, want one objection", preview.Objections, err)
		}
	})
	t.Run("a manual edit does not make the confirmed probe new", func(t *testing.T) {
		n := newHostNode(t)
		n.mustApply(n.newCommit(wrong, balancer), lifecycle.Confirmed)
		n.editByHand(probes("6443"))
		next := n.newCommit(wrong, balancer, hostPod{name: "web", hasOwnNetwork: true})
		n.mustApply(next, lifecycle.Confirmed)
		n.wantInstalled(next)
	})
}

const (
	openURL    = "https://127.0.0.1:OPEN"
	closedURL  = "https://127.0.0.1:CLOSED"
	foreignURL = "https://" + foreignIP + ":OPEN"
)

func newEtcdClientPod(urls string) hostPod {
	return hostPod{name: "kube-apiserver", flags: "--etcd-servers=" + urls}
}

func TestRollout_WaitsForOneOfTheNewEtcdServers(t *testing.T) {
	current := newEtcdClientPod(openURL)
	becomes := func(want, urls string, edit func(*hostPod), others ...hostPod) hostCase {
		server := newEtcdClientPod(urls)
		if edit != nil {
			edit(&server)
		}
		return hostCase{before: []hostPod{current}, after: append(others, server), want: want}
	}
	besides := func(want, urls, etcdFlags string) hostCase {
		member := hostPod{name: "etcd", flags: etcdFlags}
		return hostCase{before: []hostPod{current, member}, after: []hostPod{newEtcdClientPod(urls), member}, want: want}
	}
	hasAlias := func(p *hostPod) { p.spec = "hostAliases: [{ip: 127.0.0.1, hostnames: [localhost]}]" }
	runHostCases(t, lifecycle.Held, map[string]hostCase{
		"a wrong port":               becomes("cannot connect to "+closedURL+", so", closedURL, nil),
		"a wrong list":               becomes(`of: "connection to --etcd-servers for content `, closedURL+","+foreignURL, nil),
		"a wrong host":               besides(foreignURL, foreignURL, "--listen-client-urls="+openURL),
		"etcd listens everywhere":    besides(foreignURL, foreignURL, "--listen-client-urls=https://0.0.0.0:OPEN"),
		"an alias for no IP address": becomes(closedURL, closedURL, hasAlias),
		"a name":                     becomes("localhost", "https://localhost:CLOSED", nil),
		"one current server is down": {
			before: []hostPod{newEtcdClientPod(foreignURL + "," + openURL)}, after: []hostPod{newEtcdClientPod(foreignURL)}, want: foreignURL,
		},

		"one server accepts":          becomes("", closedURL+","+openURL, nil),
		"the commit's etcd serves it": becomes("", closedURL, nil, hostPod{name: "etcd", flags: "--listen-client-urls=https://0.0.0.0:CLOSED"}),
		"its listeners are unknown":   besides("", closedURL, "--config-file=/etcd.yaml"),
		"an unresolvable name":        becomes("", "https://"+unresolvableName+":2379", nil),
		"a socket":                    becomes("", "unix:///run/etcd.sock", nil),
		"an alias":                    becomes("", "https://localhost:CLOSED", hasAlias),
		"its own name servers":        becomes("", "https://localhost:CLOSED", func(p *hostPod) { p.spec = "dnsConfig: {searches: [a.invalid]}" }),
		"a variable may add a URL":    becomes("", closedURL+" --v=2 $(MORE)", nil),
		"its own network":             becomes("", closedURL, func(p *hostPod) { p.hasOwnNetwork = true }),
		"a sidecar":                   becomes("", closedURL, func(p *hostPod) { p.sidecar = "{name: proxy, image: 'proxy:1'}" }),
		"a new proxy": becomes("", closedURL, nil,
			hostPod{name: "proxy", hasOwnNetwork: true, container: "ports: [{containerPort: 2379, hostPort: CLOSED}]"}),
		"no current server accepts": {before: []hostPod{newEtcdClientPod(closedURL)}, after: []hostPod{newEtcdClientPod(foreignURL)}},
		"no current server is known": {
			before: []hostPod{newEtcdClientPod("https://" + unresolvableName + ":2379")}, after: []hostPod{newEtcdClientPod(foreignURL)},
		},
	})
}

func TestRollout_EndsTheWaitForEtcdServers(t *testing.T) {
	start := func(t *testing.T) (*hostNode, state.Revision) {
		n := newHostNode(t)
		n.mustApply(n.newCommit(newEtcdClientPod(openURL)), lifecycle.Confirmed)
		return n, n.newCommit(newEtcdClientPod(closedURL))
	}
	t.Run("once a server listens", func(t *testing.T) {
		n, next := start(t)
		wait, _ := errors.AsType[*rollout.PreflightError](n.apply(next, lifecycle.Held))
		if wait.Check != lifecycle.CheckConnection || wait.RetryAt.IsZero() {
			t.Errorf("got %+v, want a wait for a connection that is retried", wait.Wait)
		}
		n.closed.listen(t)
		n.mustApply(next, lifecycle.Confirmed)
	})
	t.Run("with the override for a local proxy", func(t *testing.T) {
		n, next := start(t)
		next.Overrides = []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: n.expand("--etcd-servers=" + closedURL + " without a local member")}}
		n.mustApply(next, lifecycle.Confirmed)
	})
	t.Run("not with a hold, under which a plan still shows it", func(t *testing.T) {
		n, next := start(t)
		n.hold(holdNode)
		preview, err := n.Preview(t.Context(), next, false)
		if err != nil || len(preview.Objections) != 2 || preview.Objections[1].Check != lifecycle.CheckConnection {
			t.Errorf("Preview() = %v, %v, want the hold and the connection", preview.Objections, err)
		}
	})
	for selection, want := range map[string]lifecycle.Outcome{
		"[{name: cluster}]": lifecycle.Held, "[{name: cluster}, {name: Etcd}]": lifecycle.Confirmed, "[": lifecycle.Confirmed, "": lifecycle.Confirmed,
	} {
		t.Run(fmt.Sprintf("egress selections %q", selection), func(t *testing.T) {
			n, _ := start(t)
			if selection != "" {
				requireNoError(t, os.WriteFile(n.path("egress.yaml"), []byte("egressSelections: "+selection), 0o600))
			}
			server := newEtcdClientPod(closedURL + " --egress-selector-config-file=/v0/egress.yaml")
			server.volumes = []string{"DIR"}
			n.mustApply(n.newCommit(server), want)
		})
	}
}

func TestRollout_KeepsWaitingWhileTheCurrentEtcdIsDown(t *testing.T) {
	const current = closedURL + ",https://127.0.0.1:1"
	for name, test := range map[string]struct {
		// edit is the list in a manual edit.
		urls, edit, check string
		waitedFor         *state.Origin
		want              lifecycle.Outcome
	}{
		"a manual edit has the list": {urls: foreignURL, edit: foreignURL, check: lifecycle.CheckConnection, want: lifecycle.Confirmed},
		"the list is confirmed":      {urls: current + " --v=2", edit: openURL, check: lifecycle.CheckConnection, want: lifecycle.Confirmed},
		"the commit has waited":      {urls: foreignURL, check: lifecycle.CheckConnection, want: lifecycle.Held},
		"it has not waited":          {urls: foreignURL, want: lifecycle.Confirmed},
		"it has waited for a slot":   {urls: foreignURL, check: lifecycle.CheckSlot, want: lifecycle.Confirmed},
		"another commit has waited":  {urls: foreignURL, check: lifecycle.CheckConnection, waitedFor: &state.Origin{Digest: "other"}, want: lifecycle.Confirmed},
		"the list is only reordered": {urls: "https://127.0.0.1:1," + closedURL, check: lifecycle.CheckConnection, want: lifecycle.Confirmed},
		"the list is empty":          {urls: ",", check: lifecycle.CheckConnection, want: lifecycle.Confirmed},
	} {
		t.Run(name, func(t *testing.T) {
			n := newHostNode(t)
			first, next := n.newCommit(newEtcdClientPod(current)), n.newCommit(newEtcdClientPod(test.urls))
			n.mustApply(first, lifecycle.Confirmed)
			if test.edit != "" {
				n.editByHand(newEtcdClientPod(test.edit + " --v=3"))
			}
			last := state.LastSync{Desired: cmp.Or(test.waitedFor, &next.Origin), Wait: &state.Wait{Check: test.check}}
			if test.check == "" {
				last.Wait = nil
			}
			requireNoError(t, n.Store.SaveLastSync(last))
			n.mustApply(next, test.want)
			if test.want == lifecycle.Confirmed { // A drift repair has the same outcome.
				n.wantInstalled(next)
			}
		})
	}
}

func TestLocalHost_ConnectsToTheNodesAddress(t *testing.T) {
	n := newHostNode(t)
	n.host.NodeIP = "127.0.0.1"
	if got := n.host.Connect(t.Context(), controlplane.Endpoint{Host: controlplane.NodeIP, Port: n.open.number}); got != guard.ConnectionAccepted {
		t.Errorf("Connect() = %v, want an accepted connection", got)
	}
}

// writeKMSConfig writes an encryption configuration to DIR/directory.
func (n *hostNode) writeKMSConfig(name, socket string) {
	config := fmt.Sprintf(`{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration,
  resources: [{resources: [secrets], providers: [{identity: {}}, {kms: {apiVersion: v2, name: a, endpoint: "unix://%s"}}]}]}`, socket)
	requireNoError(n.t, os.WriteFile(n.path("directory/"+name), []byte(config), 0o600))
}

// newKMSHostNode returns a node whose API server uses no KMS, and a server that uses the socket kms.sock in a host path.
func newKMSHostNode(t *testing.T, socketDir string) (*hostNode, hostPod) {
	n := newHostNode(t)
	n.writeKMSConfig("kms.yaml", "/v1/kms.sock")
	n.mustApply(n.newCommit(hostPod{name: "kube-apiserver"}), lifecycle.Confirmed)
	return n, hostPod{name: "kube-apiserver", flags: "--encryption-provider-config=/v0/kms.yaml", volumes: []string{"DIR/directory", socketDir}}
}

func TestRollout_WaitsForANewKMSSocket(t *testing.T) {
	t.Run("until it exists", func(t *testing.T) {
		n, server := newKMSHostNode(t, "DIR")
		n.mustApply(n.newCommit(server), lifecycle.Held, n.expand("without the KMS socket DIR/kms.sock"), "is missing")
		requireNoError(t, createSocket(t, n.path("kms.sock")))
		n.mustApply(n.newCommit(server), lifecycle.Confirmed)
	})
	t.Run("until it has a listener", func(t *testing.T) {
		n, server := newKMSHostNode(t, "DIR")
		requireNoError(t, createAbandonedSocket(n.path("kms.sock")))
		n.mustApply(n.newCommit(server), lifecycle.Held, n.expand("the KMS socket DIR/kms.sock"), "without a listener")
		requireNoError(t, os.Remove(n.path("kms.sock")), createSocket(t, n.path("kms.sock")))
		n.mustApply(n.newCommit(server), lifecycle.Confirmed)
	})
	t.Run("also if the API server mounts only the socket", func(t *testing.T) {
		n, server := newKMSHostNode(t, "DIR/socket")
		n.writeKMSConfig("kms.yaml", "/v1")
		n.mustApply(n.newCommit(server), lifecycle.Held, "without a listener")
	})
	t.Run("until it is overridden, and not again for the same socket", func(t *testing.T) {
		n, server := newKMSHostNode(t, "DIR")
		next := n.newCommit(server)
		next.Overrides = parsePrintedOverrides(t, n.apply(next, lifecycle.Held))
		n.mustApply(next, lifecycle.Confirmed)
		server.flags += " --v=2"
		n.mustApply(n.newCommit(server), lifecycle.Confirmed)
	})
	for name, test := range map[string]struct {
		dir, socket, sidecar string
		others               []hostPod
	}{
		"not on a hidden path":       {dir: "DIR/hidden"},
		"not for an abstract socket": {dir: "DIR", socket: "/@kms"},
		"not with a sidecar":         {dir: "DIR", sidecar: "{name: plugin, image: 'plugin:1', volumeMounts: [{name: v1, mountPath: /kms}]}"},
		"not for a later Pod":        {dir: "DIR", others: []hostPod{{name: "plugin", wave: "90", volumes: []string{"DIR"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			n, server := newKMSHostNode(t, test.dir)
			if test.socket != "" {
				n.writeKMSConfig("kms.yaml", test.socket)
			}
			server.sidecar = test.sidecar
			n.mustApply(n.newCommit(append(test.others, server)...), lifecycle.Confirmed)
		})
	}
	t.Run("not for the node's first API server", func(t *testing.T) {
		_, server := newKMSHostNode(t, "DIR")
		n := newHostNode(t)
		n.writeKMSConfig("kms.yaml", "/v1/kms.sock")
		n.mustApply(n.newCommit(hostPod{name: "app"}), lifecycle.Confirmed)
		n.mustApply(n.newCommit(hostPod{name: "app"}, server), lifecycle.Confirmed)
	})
}

func TestRollout_KeepsTheAPIServerUntilANewPluginListens(t *testing.T) {
	plugin := hostPod{name: "plugin", volumes: []string{"DIR"}}
	run := func(name string, test func(t *testing.T, n *hostNode, next state.Revision)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, server := newKMSHostNode(t, "DIR")
				test(t, n, n.newCommit(plugin, server))
			})
		})
	}
	run("the plugin needs a minute", func(t *testing.T, n *hostNode, next state.Revision) {
		old := n.read("kube-apiserver.yaml")
		time.AfterFunc(time.Minute, func() {
			if n.read(old.File).Digest != old.Digest {
				t.Error("the API server was replaced before the socket existed")
			}
			requireNoError(t, createSocket(t, n.path("kms.sock")))
		})
		n.mustApply(next, lifecycle.Confirmed)
		if _, err := os.Stat(n.path("kms.sock")); err != nil {
			t.Errorf("the change has not waited: %v", err)
		}
	})
	run("the plugin replaces a dead socket", func(t *testing.T, n *hostNode, next state.Revision) {
		requireNoError(t, createAbandonedSocket(n.path("kms.sock")))
		started := time.Now()
		time.AfterFunc(time.Minute, func() {
			requireNoError(t, os.Remove(n.path("kms.sock")), createSocket(t, n.path("kms.sock")))
		})
		n.mustApply(next, lifecycle.Confirmed)
		if waited := time.Since(started); waited < time.Minute {
			t.Errorf("the API server was replaced after %s, before the plugin listened", waited)
		}
	})
	run("the plugin never listens", func(t *testing.T, n *hostNode, next state.Revision) {
		old, started := n.read("kube-apiserver.yaml"), time.Now()
		n.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			if time.Since(started).Truncate(time.Minute) == time.Minute { // The API server is briefly unready during the wait.
				return map[string]string{old.File: "not ready"}, nil
			}
			return nil, nil
		}
		err := n.apply(next, lifecycle.RolledBack)
		if waited := time.Since(started); waited < n.HealthTimeout || n.read(old.File).Stamp != old.Stamp {
			t.Errorf("waited for %s, want the health deadline without a write of the API server", waited)
		}
		n.wantFiles("kube-apiserver.yaml=kube-apiserver:one")
		n.mustApply(next, lifecycle.Refused, "blocked")
		next.Overrides = parsePrintedOverrides(t, err)
		_, err = n.Retry([]string{next.Digest})
		requireNoError(t, err)
		n.mustApply(next, lifecycle.Confirmed)
	})
	run("the plugin listens at once", func(t *testing.T, n *hostNode, next state.Revision) {
		requireNoError(t, createSocket(t, n.path("kms.sock")))
		started := time.Now()
		n.mustApply(next, lifecycle.Confirmed)
		if waited := time.Since(started); waited > 0 {
			t.Errorf("the change has waited for %s", waited)
		}
	})
	run("the API server is down already", func(_ *testing.T, n *hostNode, next state.Revision) {
		n.reportUnhealthy("kube-apiserver.yaml")
		n.mustApply(next, lifecycle.Confirmed)
	})
	run("the agent stops meanwhile", func(t *testing.T, n *hostNode, next state.Revision) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if outcome, err := n.Apply(ctx, next); outcome != lifecycle.Interrupted {
			t.Fatalf("Apply() = %s, %v", outcome, err)
		}
		n.wantResume(lifecycle.RolledBack)
	})
	run("the plugin needs another Pod", func(t *testing.T, n *hostNode, _ state.Revision) {
		_, server := newKMSHostNode(t, "DIR")
		helper := hostPod{name: "plugin-helper", wave: "6"}
		n.mustApply(n.newCommit(helper, hostPod{name: server.name}), lifecycle.Confirmed)
		helper.flags = "--v=2"
		first := plugin
		first.wave = "5"
		next := n.newCommit(first, helper, server)
		// The plugin listens only once the new helper runs, so the change must not wait before it has written the helper.
		n.judge = func(context.Context, health.DesiredState) error {
			if n.read("plugin-helper.yaml").Digest == next.Manifests.Of("plugin-helper.yaml").Digest {
				_ = createSocket(t, n.path("kms.sock")) // It exists after the first call.
			}
			return nil
		}
		n.mustApply(next, lifecycle.Confirmed)
	})
}
