package peers_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	local  = "127.0.0.1:6443"
	second = "192.0.2.2:6443"
	third  = "192.0.2.3:6443"

	refuses = 0  // the status of a server that does not listen
	hangs   = -1 // and of one that never responds

	sliceRound = 45 * time.Second
)

// network maps the address of each API server to the status of its /readyz.
type network map[string]int

func (n network) RoundTrip(request *http.Request) (*http.Response, error) {
	switch status := n[request.URL.Host]; status {
	case refuses:
		return nil, syscall.ECONNREFUSED
	case hangs:
		<-request.Context().Done()
		return nil, request.Context().Err()
	default:
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(""))}, nil
	}
}

// cluster is a control plane as its first node sees it.
type cluster struct {
	t        *testing.T
	servers  network
	kubelets []*fakes.Kubelet
	members  *fakes.Etcd
	inPlace  render.Manifests
	config   peers.Config
	tracker  *peers.Tracker
}

func manifest(t *testing.T, name, flag string) render.Manifest {
	t.Helper()
	m, err := render.Parse(name+".yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {hostNetwork: true, containers: [{name: c, image: i, command: [%[1]s, %q]}]}", name, flag))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// runCluster runs a test that starts with the first node's time slice.
func runCluster(t *testing.T, name string, nodes int, test func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{t: t, servers: network{local: 200, second: 200, third: 200}}
			c.inPlace = render.Manifests{manifest(t, "etcd", "--listen-client-urls=http://127.0.0.1:2379"), manifest(t, "kube-apiserver", "--v=1")}
			c.members = &fakes.Etcd{}
			for range nodes {
				dir := t.TempDir()
				if err := os.WriteFile(filepath.Join(dir, "etcd.yaml"), c.inPlace[0].Data, 0o600); err != nil {
					t.Fatal(err)
				}
				kubelet := fakes.NewKubelet(dir)
				kubelet.CountStaticPods()
				c.members.Add(kubelet, "etcd.yaml")
				c.kubelets = append(c.kubelets, kubelet)
			}
			c.config = peers.Config{Etcd: etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: c.members.Connect(0)}), Transport: c.servers, File: filepath.Join(t.TempDir(), "peers.json")}
			c.restart()
			time.Sleep(2*sliceRound - time.Duration(time.Now().UnixNano())%sliceRound)
			test(t, c)
		})
	})
}

func (c *cluster) restart() { c.tracker = peers.New(c.config) }

// wantUnready checks which peers a change has to wait for.
func (c *cluster) wantUnready(names ...string) peers.Verdict {
	c.t.Helper()
	verdict := c.tracker.Check(c.t.Context(), c.inPlace.ListPods(), nil)
	if !slices.EqualFunc(verdict.Unready, names, func(text, name string) bool { return strings.Contains(text, " of "+name+" ") }) {
		c.t.Fatalf("Unready = %q, want %q", verdict.Unready, names)
	}
	return verdict
}

func (c *cluster) wantWarnings(kinds ...state.WarningKind) {
	c.t.Helper()
	warnings := c.tracker.Warnings(c.t.Context(), c.inPlace.ListPods())
	if !slices.EqualFunc(warnings, kinds, func(w state.Warning, kind state.WarningKind) bool { return w.Kind == kind }) {
		c.t.Errorf("Warnings() = %+v, want the kinds %q", warnings, kinds)
	}
}

func (c *cluster) observeFor(duration time.Duration) {
	for end := time.Now().Add(duration); !time.Now().After(end); time.Sleep(time.Minute) {
		c.tracker.Observe(c.t.Context(), c.inPlace.ListPods())
	}
}

func TestTracker_WaitsForPeersAndTheTimeSlice(t *testing.T) {
	runCluster(t, "a node proceeds only at the start of its slice", 3, func(t *testing.T, c *cluster) {
		if wait := c.wantUnready().Wait; wait != 0 {
			t.Errorf("Wait = %s within the slice", wait)
		}
		time.Sleep(10 * time.Second)
		if wait := c.wantUnready().Wait; wait != 35*time.Second {
			t.Errorf("Wait = %s, want 35s", wait)
		}
	})
	runCluster(t, "the only node never waits", 1, func(t *testing.T, c *cluster) {
		time.Sleep(10 * time.Second)
		if verdict := c.wantUnready(); verdict.Wait != 0 || verdict.OverlapRisk != "" {
			t.Errorf("verdict = %+v, want none", verdict)
		}
	})
	for _, status := range []int{refuses, hangs, http.StatusInternalServerError, http.StatusFound} {
		runCluster(t, fmt.Sprint("a peer with status ", status, " is waited for"), 3, func(t *testing.T, c *cluster) {
			c.servers[third] = status
			c.wantUnready("n3")
		})
	}
	runCluster(t, "without anonymous access, a peer is ready while its etcd is", 3, func(t *testing.T, c *cluster) {
		c.servers[second] = http.StatusUnauthorized
		c.wantUnready()
		c.kubelets[1].Break("", time.Minute)
		c.wantUnready("n2")
	})
	runCluster(t, "a peer may already listen on the next port", 3, func(t *testing.T, c *cluster) {
		c.servers[second] = refuses
		c.servers["192.0.2.2:7443"] = 200
		if verdict := c.tracker.Check(t.Context(), c.inPlace.ListPods(), render.Manifests{manifest(t, "kube-apiserver", "--secure-port=7443")}.ListPods()); len(verdict.Unready) > 0 {
			t.Errorf("Unready = %q", verdict.Unready)
		}
		c.wantUnready()
	})
	runCluster(t, "the peers are remembered while the local etcd is down", 3, func(t *testing.T, c *cluster) {
		c.wantUnready()
		c.kubelets[0].Break("", time.Minute)
		c.servers[second] = refuses
		c.restart()
		c.wantUnready("n2")
	})
}

func TestTracker_LetsANodeWhoseAPIServerIsDownProceed(t *testing.T) {
	runCluster(t, "the server does not listen", 3, func(t *testing.T, c *cluster) {
		c.servers[local], c.servers[second] = refuses, refuses
		c.wantUnready()
	})
	runCluster(t, "all servers stay unready", 3, func(t *testing.T, c *cluster) {
		c.servers[local], c.servers[second], c.servers[third] = 500, 500, 500
		c.wantUnready()
	})
	runCluster(t, "but not if it is unready only during an election", 3, func(t *testing.T, c *cluster) {
		c.servers[second] = 500
		recovery := time.Now().Add(5 * time.Second)
		c.config.Heartbeat = func() {
			c.servers[local] = 200
			if time.Now().Before(recovery) {
				c.servers[local] = 500
			}
		}
		c.restart()
		c.wantUnready("n2")
	})
}

func TestTracker_StopsWaitingForAPeerThatIsGone(t *testing.T) {
	runCluster(t, "it was observed to be unready for ten minutes", 3, func(t *testing.T, c *cluster) {
		c.config.HasSlots = true
		c.restart()
		c.servers[third] = hangs
		c.observeFor(8 * time.Minute)
		c.wantWarnings()
		c.wantUnready("n3")
		c.observeFor(2 * time.Minute)
		c.wantWarnings(state.WarningPeers)
		if unprotected := c.wantUnready().OverlapRisk; !strings.Contains(unprotected, "n3") {
			t.Errorf("Unprotected = %q, want it to name n3", unprotected)
		}

		c.servers[third] = 200
		c.observeFor(time.Minute)
		c.wantWarnings()
		c.servers[third] = refuses
		c.wantUnready("n3")
	})
	runCluster(t, "a change has waited for it across runs of perch once", 3, func(t *testing.T, c *cluster) {
		c.servers[third] = refuses
		c.wantUnready("n3")
		time.Sleep(time.Hour)
		c.restart()
		c.wantUnready()
	})
	runCluster(t, "but not for one that was unready at two distant moments", 3, func(t *testing.T, c *cluster) {
		c.servers[third] = refuses
		c.tracker.Observe(t.Context(), c.inPlace.ListPods())
		time.Sleep(time.Hour)
		c.wantUnready("n3")
	})
}

func TestTracker_DetectRecoveries(t *testing.T) {
	runCluster(t, "a peer that was gone is waited for again", 3, func(t *testing.T, c *cluster) {
		c.servers[second] = hangs
		c.servers[third] = refuses
		c.observeFor(peers.UnreadyTimeout + time.Minute)
		c.wantUnready()

		c.servers[third] = 200
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // The other peer has not responded by then.
		defer cancel()
		c.tracker.DetectRecoveries(ctx)
		c.servers[third] = refuses
		c.restart()
		c.wantUnready("n3")
	})
	runCluster(t, "probes are due only while a peer is unready", 3, func(t *testing.T, c *cluster) {
		wantDelay := func(want time.Duration, wantOK bool) {
			t.Helper()
			if delay, ok := c.tracker.RecoveryProbeDelay(); delay != want || ok != wantOK {
				t.Errorf("RecoveryProbeDelay() = %s, %t, want %s, %t", delay, ok, want, wantOK)
			}
		}
		c.wantUnready()
		wantDelay(0, false)

		c.servers[third] = refuses
		c.wantUnready("n3")
		wantDelay(10*time.Second, true)
		time.Sleep(15 * time.Second)
		wantDelay(0, true)
		c.tracker.DetectRecoveries(t.Context())
		wantDelay(10*time.Second, true)

		c.servers[third] = 200
		c.tracker.DetectRecoveries(t.Context())
		wantDelay(0, false)
	})
}

func TestTracker_WarnsAboutMissingCoordination(t *testing.T) {
	runCluster(t, "one of several nodes", 3, func(t *testing.T, c *cluster) { c.wantWarnings(state.WarningCoordination) })
	runCluster(t, "but not the only node", 1, func(t *testing.T, c *cluster) { c.wantWarnings() })
	runCluster(t, "but not a node without an API server", 3, func(t *testing.T, c *cluster) {
		c.inPlace = c.inPlace[:1]
		c.wantWarnings()
	})
	runCluster(t, "a node with an external etcd, which proceeds", 3, func(t *testing.T, c *cluster) {
		c.inPlace = c.inPlace[1:]
		c.wantWarnings(state.WarningCoordination)
		if verdict := c.wantUnready(); verdict.Wait != 0 || verdict.OverlapRisk == "" {
			t.Errorf("verdict = %+v, want it to be unprotected", verdict)
		}
	})
	runCluster(t, "a node whose etcd must not be asked, if its flags name other members", 3, func(t *testing.T, c *cluster) {
		c.config.Etcd = nil
		c.restart()
		c.wantWarnings()
		c.inPlace[0] = manifest(t, "etcd", "--initial-cluster=a=https://192.0.2.1:2380,b=https://192.0.2.2:2380")
		c.wantWarnings(state.WarningCoordination)
	})
	runCluster(t, "a read-only tracker writes nothing", 3, func(t *testing.T, c *cluster) {
		c.config.ReadOnly = true
		c.restart()
		c.wantWarnings(state.WarningCoordination)
		if _, err := os.Stat(c.config.File); err == nil {
			t.Errorf("%s exists", c.config.File)
		}
	})
}
