package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	imagePolicyFlag = "--enable-admission-plugins=ImagePolicyWebhook"
	// These are the denials of an API server with that flag.
	refusedBackend = "dial tcp 127.0.0.1:1323: connect: connection refused"
	deniedImage    = "one or more images rejected by webhook backend"
)

// policyHost is a machine whose temporary API servers deny Pods if they have imagePolicyFlag.
type policyHost struct {
	*brokenHost
	server *httptest.Server
	// denial is a string, which is empty if the policy admits the Pod.
	denial atomic.Value
}

// policyRuntime leads each temporary API server to the server of a policyHost.
type policyRuntime struct {
	fakes.HostFileKubelet
	port int
}

func (r policyRuntime) FreePort() (int, error) { return r.port, nil }

func (h *policyHost) isRehearsing(flag string) bool {
	manifests, _ := filepath.Glob(filepath.Join(h.dir, "*perch-rehearsal*"))
	return slices.ContainsFunc(manifests, func(file string) bool {
		data, _ := os.ReadFile(file) // A directory has no flags.
		return strings.Contains(string(data), flag)
	})
}

func (h *policyHost) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	denial := h.denial.Load()
	deniesPod := strings.HasSuffix(request.URL.Path, "/pods") && h.isRehearsing(imagePolicyFlag) && denial != ""
	if deniesPod || strings.HasSuffix(request.URL.Path, "/secrets") {
		w.WriteHeader(http.StatusForbidden)
	}
	if strings.HasSuffix(request.URL.Path, "/extension-apiserver-authentication") && h.isRehearsing(authorizerFlag) && denial != "" {
		w.WriteHeader(http.StatusInternalServerError)
	}
	fmt.Fprintf(w, `{"message": %q}`, denial)
}

// runWithRefusedBackend runs a test on a node that has just begun to wait for a commit with an image policy.
func runWithRefusedBackend(t *testing.T, name string, test func(h *policyHost, next state.Revision, wait error)) {
	t.Helper()
	runWithBackendOf(t, imagePolicyFlag, name, test)
}

// runWithBackendOf is like runWithRefusedBackend for the backend that the given flag adds.
func runWithBackendOf(t *testing.T, flag, name string, test func(h *policyHost, next state.Revision, wait error)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		h := &policyHost{}
		h.denial.Store(refusedBackend)
		h.server = httptest.NewTLSServer(h)
		defer h.server.Close()
		synctest.Test(t, func(t *testing.T) {
			h.brokenHost = &brokenHost{restartMachine: &restartMachine{machine: newMachine(t)}}
			h.runtime = fakes.HostFileKubelet{Kubelet: fakes.NewKubelet(h.dir), HostDir: t.TempDir()}
			runtime := policyRuntime{HostFileKubelet: h.runtime, port: h.server.Listener.Addr().(*net.TCPAddr).Port}
			h.Rehearser = &rehearsal.Rehearser{
				Runner: temppod.Runner{
					Dir: h.Dir, Node: runtime, Host: runtime, Log: h.Log, MaxPods: fakes.MaxPods, EtcdImage: "etcd:3.6.11",
					RealVolumes: volumes.New(t.TempDir()), VolumesDir: filepath.Join(t.TempDir(), "volumes"), Heartbeat: func() {},
				},
				Cluster: &rehearsal.Cluster{
					NewKubeletClient: func(string) (kubeapi.Client, error) { return kubeapi.Client{}, errors.ErrUnsupported },
					HasStarted:       func(context.Context, render.Manifest) bool { return true },
				},
			}
			h.rebuild()
			_ = h.apply(h.newRevision("c1", "--v=1", ""), lifecycle.Confirmed)
			next := h.newRevision("c2", flag, "")
			wait := h.apply(next, lifecycle.Held)
			h.runtime.TakeTemporaryPods()
			test(h, next, wait)
		})
	})
}

func TestRollout_WaitsForAnAdmissionBackend(t *testing.T) {
	runWithRefusedBackend(t, "the commit is not blamed, and continues once the backend listens", func(h *policyHost, next state.Revision, wait error) {
		objection, _ := errors.AsType[*rollout.PreflightError](wait)
		if objection.Check != lifecycle.CheckConnection || !strings.Contains(objection.Reason, "127.0.0.1:1323") {
			h.t.Errorf("wait = %+v, want one that names the address", objection)
		}
		if stored := h.Store.State(); len(stored.Rejected)+len(stored.Deferred) > 0 {
			h.t.Errorf("the revision is blamed: %+v", stored)
		}
		h.denial.Store("")
		_ = h.apply(next, lifecycle.Held)
		h.wantRehearsals(0)
		time.Sleep(time.Until(objection.RetryAt))
		_ = h.apply(next, lifecycle.Confirmed)
	})
	runWithRefusedBackend(t, "a retry rehearses at once", func(h *policyHost, next state.Revision, _ error) {
		h.denial.Store("")
		if _, err := h.Retry(nil); err != nil {
			h.t.Fatal(err)
		}
		_ = h.apply(next, lifecycle.Confirmed)
	})
	runWithRefusedBackend(t, "the printed override applies the commit", func(h *policyHost, next state.Revision, wait error) {
		next.Overrides = parsePrintedOverride(h.t, wait)
		_ = h.apply(next, lifecycle.Confirmed)
	})
	runWithRefusedBackend(t, "a backend that denies the Pod is only a warning", func(h *policyHost, next state.Revision, _ error) {
		h.denial.Store(deniedImage)
		time.Sleep(time.Hour)
		_ = h.apply(next, lifecycle.Confirmed)
		warnings := h.Warnings(h.t.Context(), next)
		if !slices.ContainsFunc(warnings, func(w state.Warning) bool { return strings.Contains(w.Message, deniedImage) }) {
			h.t.Errorf("warnings = %+v, want the denial", warnings)
		}
	})
	runWithRefusedBackend(t, "an inconclusive attempt does not end the wait", func(h *policyHost, next state.Revision, _ error) {
		h.Rehearser.(*rehearsal.Rehearser).MaxPods = 1
		h.HasConfirmingPeer = true // Otherwise the commit would wait for a finished rehearsal anyway.
		time.Sleep(time.Hour)
		_ = h.apply(next, lifecycle.Held)
	})
	runWithRefusedBackend(t, "a node that no longer rehearses does not wait", func(h *policyHost, next state.Revision, _ error) {
		h.SkipRehearsals = true
		h.rebuild()
		_ = h.apply(next, lifecycle.Confirmed)
	})
	runWithRefusedBackend(t, "another commit does not wait", func(h *policyHost, _ state.Revision, _ error) {
		_ = h.apply(h.newRevision("c3", "--v=3", ""), lifecycle.Confirmed)
	})
	runWithRefusedBackend(t, "an operator's rollback to the revision does not wait", func(h *policyHost, next state.Revision, _ error) {
		next.Source = state.SourceOperator
		_ = h.apply(next, lifecycle.Confirmed)
	})
}
