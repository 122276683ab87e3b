package agent_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// renewalSite is a node whose API server has loaded a certificate that expires on 2000-02-01.
type renewalSite struct {
	*site
	hostDir string
}

func runRenewal(t *testing.T, name string, test func(renewalSite)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := renewalSite{site: newSite(t), hostDir: t.TempDir()}
			runtime := fakes.HostFileKubelet{Kubelet: fakes.NewKubelet(s.dir), HostDir: s.hostDir}
			s.forRollout.Rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{
				Dir: s.forRollout.Dir, Node: runtime, Host: runtime, Log: s.Log, MaxPods: fakes.MaxPods, EtcdImage: "etcd:3.6.11", Heartbeat: func() {},
			}}
			s.forAgent.Node = &observedNode{startTimes: map[string]time.Time{"kube-apiserver.yaml": time.Now()}}
			s.RestartAfterRenewal = true
			s.rebuild()
			writeCertificateFor(t, filepath.Join(s.hostDir, "server.crt"), time.Time{}, time.Now().UTC().AddDate(0, 1, 0))
			s.put("pods/kustomization.yaml", "resources: [server.yaml]\n")
			s.put("pods/server.yaml", runtime.APIServerYAML(fakes.HostFileFlag+", --tls-cert-file=/host/server.crt"))
			s.push("unused")
			s.sync(lifecycle.Confirmed)
			test(s)
		})
	})
}

// renew replaces the certificate while no agent runs.
func (s renewalSite) renew() {
	writeCertificate(s.t, filepath.Join(s.hostDir, "server.crt"))
	s.Agent = s.newProcess()
}

func (s renewalSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s renewalSite) writeHostFile(content string) {
	s.must(os.WriteFile(filepath.Join(s.hostDir, "config"), []byte(content), 0o600))
}

func (s renewalSite) wantWarning(text string, want bool) {
	s.t.Helper()
	warnings := s.Status().LastSync.Warnings
	if slices.ContainsFunc(warnings, func(w state.Warning) bool { return strings.Contains(w.Message, text) }) != want {
		s.t.Errorf("warnings = %v, want one with %q: %t", warnings, text, want)
	}
}

func (s renewalSite) wantRestart(want bool) {
	s.t.Helper()
	if (s.Status().Facts.LastRestart.Outcome == lifecycle.Restarted) != want {
		s.t.Errorf("the pending restart is %+v, want a finished one: %t", s.Status().LastSync.Restart, want)
	}
}

func TestAgent_KeepsAPodThatCannotStartAgain(t *testing.T) {
	runRenewal(t, "a renewal warns until the file is repaired", func(s renewalSite) {
		s.writeHostFile("broken")
		s.renew()
		s.sync(lifecycle.Unchanged)
		s.wantWarning("it has loaded expires on 2000-02-01", true)
		s.wantWarning("secret", false)
		s.writeHostFile("{}")
		s.sync(lifecycle.Confirmed)
		s.wantWarning("could not start again", false)
	})
	runRenewal(t, "the warning lasts while no window is open", func(s renewalSite) {
		s.writeHostFile("broken")
		s.renew()
		s.sync(lifecycle.Unchanged)
		time.Sleep(time.Hour)
		s.fleet("")
		s.push("unused")
		s.sync(lifecycle.Unchanged)
		s.wantWarning("could not start again", true)
	})
	runRenewal(t, "a request ends with the failure", func(s renewalSite) {
		s.writeHostFile("broken")
		s.must(state.RequestRestart(s.state(), state.RestartRequest{Since: time.Now()}))
		s.sync(lifecycle.Unchanged)
		s.wantWarning("could not start again", true)
		s.writeHostFile("{}")
		s.sync(lifecycle.Unchanged)
		s.wantWarning("could not start again", false)
	})
}

func TestAgent_LoadsRenewedCertificatesWithoutGit(t *testing.T) {
	renewWithoutGit := func(s renewalSite) {
		s.must(os.RemoveAll(s.bare))
		s.renew()
		s.sync(lifecycle.Failed)
	}
	runRenewal(t, "the stored group applies", func(s renewalSite) {
		renewWithoutGit(s)
		s.wantRestart(true)
		if place := s.Status().Place; place == nil || place.Group.Name != "default" {
			s.t.Errorf("place = %+v, want the default group", place)
		}
	})
	runRenewal(t, "the last windows apply", func(s renewalSite) {
		s.fleet("")
		s.push("unused")
		s.sync(lifecycle.Unchanged)
		renewWithoutGit(s)
		s.wantRestart(false)
		s.wantWarning("waiting for a usable commit", false)
	})
	runRenewal(t, "the state of an earlier release causes a warning", func(s renewalSite) {
		s.must(os.Remove(filepath.Join(s.state(), "placement.json")))
		renewWithoutGit(s)
		s.wantRestart(false)
		s.wantWarning("waiting for a usable commit", true)
	})
}

func TestAgent_RetryEndsTheWarningWhileACommitCannotBeTried(t *testing.T) {
	const warning = "could not start again"
	for name, delay := range map[string]func(renewalSite){
		"outside a window": func(s renewalSite) { s.fleet("") },
		"during a pause": func(s renewalSite) {
			s.put("perch.yaml", contentFleet+"rollout: {groups: [{name: all, nodeSelector: {}, pause: true}]}\n")
		},
		"during a hold": func(s renewalSite) {
			s.must(state.UpdateHolds(s.state(), func(h *state.Holds) { h.Node = &state.Hold{Reason: "repair"} }))
		},
	} {
		runRenewal(t, name, func(s renewalSite) {
			s.writeHostFile("broken")
			flags := fakes.HostFileFlag + ", --tls-cert-file=/host/server.crt, --v=2"
			s.put("pods/server.yaml", fakes.HostFileKubelet{HostDir: s.hostDir}.APIServerYAML(flags))
			s.push("unused")
			s.sync(lifecycle.Held)
			delay(s)
			s.push("unused")
			s.sync(lifecycle.Held)
			s.wantWarning(warning, true)

			s.retry()
			s.sync(lifecycle.Held)
			s.wantWarning(warning, false)
			if failures := s.Status().StartFailures; len(failures) > 0 {
				s.t.Errorf("the status has the failures %v", failures)
			}

			// The file is still broken, so the next attempt waits and warns again.
			s.must(state.UpdateHolds(s.state(), func(h *state.Holds) { h.Node = nil }))
			s.put("perch.yaml", contentFleet)
			s.push("unused")
			s.sync(lifecycle.Held)
			s.wantWarning(warning, true)
		})
	}
}

func TestAgent_RestartsOnlyForACertificateThatIsNotServed(t *testing.T) {
	for name, isServed := range map[string]bool{"the server presents the new certificate": true, "the server presents the old one": false} {
		runRenewal(t, name, func(s renewalSite) {
			serve := func() {
				data, err := os.ReadFile(filepath.Join(s.hostDir, "server.crt"))
				s.must(err)
				s.forAgent.Node.(*observedNode).servingChain = certificates.ParseValid(data)
			}
			serve()
			s.renew()
			if isServed {
				serve()
			}
			s.Sync(s.t.Context()) //nolint:errcheck // The history shows the result.
			s.wantRestart(!isServed)
			if last := s.Status().LastSync; isServed && (last.Restart != nil || len(last.Warnings) > 0) {
				s.t.Errorf("got the pending restart %+v and the warnings %v", last.Restart, last.Warnings)
			}
		})
	}
}
