package rollout_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_LimitedOverrideOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, etcd := withEtcd(t)
		etcd.objection = &guard.Objection{Rule: guard.TwoEtcdMembers, Of: "2 members", Reason: "both are a quorum"}
		next := revision("c2", "etcd=etcd:3.6.2", "kube-scheduler=s:1")
		next.ContentID = "3f2a9c1d0b7e"
		next.Overrides = []nodeselect.Override{{Guard: "TwoEtcdMembers", Of: "2 members for content 3f2a9c1d0b7e", Reason: "At night."}}

		// The agent stops after it has recorded the change, and before it writes the manifest.
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		mayChange := m.Cluster.Etcd.CheckRestart
		m.Cluster.Etcd.CheckRestart = func(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
			if m.Store.State().InProgress != nil {
				cancel()
			}
			return mayChange(ctx, old, next)
		}
		if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted || image(m.read("etcd.yaml")) != "etcd:3.6.1" {
			t.Fatalf("%s, %v; in place: %s", outcome, err, m.files())
		}
		aliased := nodeselect.Override{Guard: nodeselect.EtcdQuorum, Of: "2 members", Reason: "At night."}
		if stored := m.Store.State().InProgress.Overrides; !slices.Contains(stored, aliased) {
			t.Errorf("the change has %v, which the previous release would ignore", stored)
		}
		m.stop()
		m.start()
		m.useEtcd(etcd.hooks())
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed {
			t.Fatalf("%s, %v", outcome, err)
		}
		records := m.Store.State().Records
		want := []nodeselect.Override{{Guard: "TwoEtcdMembers", Of: "2 members", Reason: "At night."}}
		if got := records[len(records)-1].Overrides; !slices.Equal(got, want) {
			t.Errorf("the history has %+v, want %+v", got, want)
		}

		m.write("etcd.yaml", pod("etcd", "edited:1"))
		if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed {
			t.Errorf("the override does not cover a drift repair of its own revision: %s, %v", outcome, err)
		}

		later := revision("c3", "etcd=etcd:3.6.3", "kube-scheduler=s:1")
		later.ContentID = "0b7e3f2a9c1d"
		later.Overrides = next.Overrides
		has(t, m.apply(later, lifecycle.Held), `of: "2 members for content 0b7e3f2a9c1d"`)
	})
}

// apiServerRevision returns a revision with one API server that has a flag.
func apiServerRevision(t *testing.T, commit, flag string) state.Revision {
	t.Helper()
	manifest, err := render.Parse("kube-apiserver.yaml", []byte(pod("kube-apiserver", api37)+"    command: [kube-apiserver, "+flag+"]\n"))
	if err != nil {
		t.Fatal(err)
	}
	set := render.Manifests{manifest}
	return state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit, Digest: set.Digest()}, Manifests: set}
}

func TestRollout_GuardsEncryption(t *testing.T) {
	const encrypted = "--encryption-provider-config=/etc/encryption.yaml"
	t.Run("a drift repair keeps encryption that was enabled by hand", func(t *testing.T) {
		m := newMachine(t)
		m.apply(apiServerRevision(t, "c1", "--v=1"), lifecycle.Confirmed)
		m.write("kube-apiserver.yaml", string(apiServerRevision(t, "", encrypted).Manifests[0].Data))
		outcome, err := m.Heal(t.Context())
		if outcome != lifecycle.Refused || strings.Contains(err.Error(), "revert") {
			t.Fatalf("%s, %v", outcome, err)
		}
		has(t, err, "manual edits stay in place", "perch init --into")
	})
	t.Run("an automatic rollback is not refused", func(t *testing.T) {
		m := newMachine(t)
		good, bad := apiServerRevision(t, "c1", "--v=1"), apiServerRevision(t, "c2", encrypted)
		m.apply(good, lifecycle.Confirmed)
		m.judge = func(_ context.Context, want health.DesiredState) error {
			if want.Running[0].Digest == bad.Manifests[0].Digest {
				return &health.UnhealthyError{Reason: "the file is missing"}
			}
			return nil
		}
		m.apply(bad, lifecycle.RolledBack)
	})
	t.Run("a fix may drop a flag that only the failed change had", func(t *testing.T) {
		m := newMachine(t)
		m.judge = unhealthyWith(api37)
		m.apply(apiServerRevision(t, "c1", encrypted), lifecycle.Degraded)
		m.judge = unhealthyWith("")
		m.apply(apiServerRevision(t, "c2", "--v=1"), lifecycle.Confirmed)
	})
}

func TestRollout_RecordsTheOverridesThatAChangeUses(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		next := checkedWeb(t, "c2", fakes.BehaviorFalseAlarm)
		used := parsePrintedOverride(t, m.apply(next, lifecycle.Refused))[0]
		used.Reason = "A false alarm."
		next.Overrides = []nodeselect.Override{used, guard.DuplicatePod.Override("unused.yaml"), {Guard: "Rehersal", Of: "a"}}
		m.mustApply(next, lifecycle.Confirmed)

		records := m.Store.State().Records
		if got := records[len(records)-1].Overrides; !slices.Equal(got, []nodeselect.Override{used}) {
			t.Errorf("the history has %+v, want %+v", got, used)
		}
		stored := lists.Map(m.Store.Ownership().Overrides, func(o nodeselect.Override) nodeselect.Guard { return o.Guard })
		if want := []nodeselect.Guard{"VersionSkew", "ForeignFile", "Rehersal"}; !slices.Equal(stored, want) {
			t.Errorf("the stored names are %v, want %v", stored, want)
		}
		isAboutName := func(w state.Warning) bool { return strings.Contains(w.Message, `did you mean "Rehearsal"`) }
		if warnings := m.Warnings(t.Context(), next); !slices.ContainsFunc(warnings, isAboutName) {
			t.Errorf("warnings: %v", warnings)
		}
	})
}
