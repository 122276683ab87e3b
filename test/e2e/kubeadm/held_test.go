//go:build e2ekubeadm

package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/node"
)

const unprotectedWarning = "the API server runs without encryption at rest and audit logging"

// All API servers lose their key at once, so none is ready. Only a commit may restart them, and it must get through.
func TestPlainKubeadmUpgrade_OnHeldNodes(t *testing.T) {
	members := startThreeNodes(t)
	first := members[0]
	first.addFlag("kube-apiserver", removedGateFlag)
	startEncryptedFleet(members)

	for _, u := range members {
		u.perch(0, "hold", "--reason", "upgrade")
	}
	var observers []*observer
	for _, u := range members {
		u.must(u.n.WriteUpgradedManifests(t.Context()))
		o := first.observe(u.n)
		u.until(3*time.Minute, "the API server of kubeadm cannot read the canary", func() error {
			if _, _, body := o.request(t.Context(), http.MethodGet, secretsPath+"/"+canaryName, ""); !strings.Contains(body, "tried to read encrypted data") {
				return fmt.Errorf("it responds with %q", body)
			}
			return nil
		})
		observers = append(observers, o)
	}
	outages := watchOutages(t, observers)
	assertUntouched := func() {
		t.Helper()
		for _, u := range members {
			if strings.Contains(u.manifest("kube-apiserver"), "perch/digest") {
				t.Fatalf("perch has replaced the API server of %s", u.n.Name)
			}
		}
		if down := outages(); len(down) > 0 {
			t.Fatalf("API servers were down: %v", down)
		}
	}

	first.step("the release restarts nothing", func(*upgraded) {
		for _, u := range members {
			u.perch(0, "release")
		}
		for _, u := range members {
			u.awaitWarning("only a commit can now restart the Pod safely")
			u.awaitWarning(unprotectedWarning)
		}
		first.awaitFleetStatus("cp-1, cp-2, cp-3: " + unprotectedWarning)
		assertUntouched()
	})
	first.step("a commit with a flag that the new version rejects is refused", func(u *upgraded) {
		u.recordVersions("--to " + node.KubernetesVersion)
		u.awaitFleetStatus("failed its rehearsal")
		assertUntouched()
	})
	first.step("the correct commit restarts one API server at a time", func(u *upgraded) {
		u.git.Edit("base/kube-apiserver.yaml", "    - "+removedGateFlag+"\n", "")
		commit := u.git.CommitAll("Drop the feature gate")
		u.types("cd " + u.git.Dir + "\nperch fleet wait --timeout 15m --kubeconfig " + u.n.Kubeconfig + " " + commit)
		if down := slices.Sorted(slices.Values(outages())); !slices.Equal(down, []string{"cp-1", "cp-2", "cp-3"}) {
			u.Errorf("got the outages %q, want one for each API server alone", down)
		}
		for _, member := range members {
			u.assertProtected(u.observe(member.n), 1)
			member.awaitHealthy()
			if warnings := member.upgradeWarnings(); len(warnings) > 0 {
				u.Errorf("%s still warns: %q", member.n.Name, warnings)
			}
		}
	})
}

// watchOutages returns a function that lists each distinct set of nodes whose API servers have refused connections together.
func watchOutages(t *testing.T, observers []*observer) func() []string {
	var mutex sync.Mutex
	var outages []string
	ctx, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		watcher.Wait()
	})
	watcher.Go(func() {
		for wait.Sleep(ctx, observeInterval) {
			var down []string
			for _, o := range observers {
				connection, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(o.node.IP, "6443"))
				if err == nil {
					err = connection.Close()
				}
				if errors.Is(err, syscall.ECONNREFUSED) {
					down = append(down, o.node.Name)
				}
			}
			mutex.Lock()
			if names := strings.Join(down, " and "); names != "" && !slices.Contains(outages, names) {
				outages = append(outages, names)
			}
			mutex.Unlock()
		}
	})
	return func() []string {
		mutex.Lock()
		defer mutex.Unlock()
		return slices.Clone(outages)
	}
}

func (u *upgraded) awaitFleetStatus(text string) {
	u.Helper()
	u.until(6*time.Minute, "perch fleet status prints: "+text, func() error {
		output, _ := u.n.Do(u.Context(), binary, "fleet", "status", "--kubeconfig", u.n.Kubeconfig) //nolint:errcheck // It fails while a commit is blocked.
		if !strings.Contains(strings.Join(strings.Fields(output), " "), text) {
			wait.Sleep(u.Context(), 2*time.Second)
			return errors.New(output)
		}
		return nil
	})
}
