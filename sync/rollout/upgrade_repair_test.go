package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	encryptionFlag = "--encryption-provider-config=/keys/config.yaml"
	auditFlag      = "--audit-policy-file=/keys/policy.yaml"
)

// controlPlanePod returns the manifest of a component. If hostDir is not empty, the Pod mounts it at /keys.
func controlPlanePod(name, tag, hostDir string, flags ...string) string {
	text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata:\n  name: %[1]s\n  namespace: kube-system\nspec:\n  containers:\n  - name: %[1]s\n"+
		"    image: registry.k8s.io/%[1]s:%[2]s\n    command: [%[3]s]\n", name, tag, strings.Join(append([]string{name}, flags...), ", "))
	if hostDir != "" {
		text += "    volumeMounts: [{name: keys, mountPath: /keys}]\n  volumes: [{name: keys, hostPath: {path: " + hostDir + "}}]\n"
	}
	return text
}

func revisionOfText(t *testing.T, commit, name, text string) state.Revision {
	t.Helper()
	manifest, err := render.Parse(name+".yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	set := render.Manifests{manifest}
	return state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: commit, Digest: set.Digest()}, Manifests: set}
}

func (m *machine) wantContent(name, text string) {
	m.t.Helper()
	if got := m.read(name + ".yaml"); got.Digest != revisionOfText(m.t, "", name, text).Manifests[0].Digest {
		m.t.Errorf("the manifest is\n%s\nwant\n%s", got.Data, text)
	}
}

func (m *machine) upgradeWarnings() string {
	var messages []string
	for _, warning := range m.Warnings(m.t.Context(), state.Revision{}) {
		if warning.Kind == state.WarningUpgrade {
			messages = append(messages, warning.Message)
		}
	}
	return strings.Join(messages, "\n")
}

func TestUpgradeRepairer_RestoresAllButTheVersion(t *testing.T) {
	const server, scheduler = "kube-apiserver", "kube-scheduler"
	const minimum = "--min-compatibility-version=1.33"
	for name, c := range map[string]struct {
		pod, confirmed string
		// edited, if not empty, is in place before the tool writes its manifest.
		edited, written string
		// want is empty if the tool's manifest must stay.
		want, warning string
		isLate        bool
	}{
		"a flag from Git survives": {
			pod: scheduler, confirmed: controlPlanePod(scheduler, "v1.36.3", "", "--v=4"), written: controlPlanePod(scheduler, "v1.37.2", ""),
			want: controlPlanePod(scheduler, "v1.37.2", "", "--v=4"), warning: "`perch upgrade --record --to v1.37.2`",
		},
		"a downgrade is repaired, but cannot be recorded by perch upgrade": {
			pod: scheduler, confirmed: controlPlanePod(scheduler, "v1.36.3", "", "--v=4"), written: controlPlanePod(scheduler, "v1.36.2", ""),
			want: controlPlanePod(scheduler, "v1.36.2", "", "--v=4"), warning: "the node differs from Git",
		},
		"etcd is repaired although the guards would refuse its version": {
			pod: "etcd", confirmed: controlPlanePod("etcd", "3.6.8-0", "", "--max-txn-ops=129"), written: controlPlanePod("etcd", "3.7.0-0", ""),
			want: controlPlanePod("etcd", "3.7.0-0", "", "--max-txn-ops=129"), warning: "`perch upgrade --record --etcd 3.7.0-0`",
		},
		"etcd 3.7 gets no experimental flags": {
			pod: "etcd", confirmed: controlPlanePod("etcd", "3.6.16-0", "", "--experimental-initial-corrupt-check=true"), written: controlPlanePod("etcd", "3.7.0-0", ""),
			warning: "etcd 3.7 does not support --experimental-* flags",
		},
		"etcd returns to the data that it has in Git": {
			pod: "etcd", confirmed: controlPlanePod("etcd", "3.6.16-0", "/fast", "--data-dir=/keys"), written: controlPlanePod("etcd", "3.7.0-0", "/slow", "--data-dir=/keys"),
			want: controlPlanePod("etcd", "3.7.0-0", "/fast", "--data-dir=/keys"),
		},
		"etcd stays on data that was moved by hand": {
			pod: "etcd", confirmed: controlPlanePod("etcd", "3.6.16-0", "/old", "--data-dir=/keys"), edited: controlPlanePod("etcd", "3.6.16-0", "/new", "--data-dir=/keys"),
			written: controlPlanePod("etcd", "3.7.0-0", "/new", "--data-dir=/keys"), warning: "etcd would no longer use its data",
		},
		"a guard keeps the manifest of an API server without encryption or audit": {
			pod: server, confirmed: controlPlanePod(server, "v1.36.3", "", minimum), written: controlPlanePod(server, "v1.37.2", ""),
			warning: "minimum compatibility version",
		},
		"no guard keeps an API server from its audit policy": {
			pod: server, confirmed: controlPlanePod(server, "v1.36.3", "/a", minimum, auditFlag), written: controlPlanePod(server, "v1.37.2", ""),
			want: controlPlanePod(server, "v1.37.2", "/a", minimum, auditFlag),
		},
		"encryption that was added by hand is not dropped": {
			pod: server, confirmed: controlPlanePod(server, "v1.36.3", "/a", auditFlag), edited: controlPlanePod(server, "v1.36.3", "/a", auditFlag, encryptionFlag),
			written: controlPlanePod(server, "v1.37.2", "/a", encryptionFlag), warning: "encryption configuration that is not the one in Git",
		},
		"encryption that is lost at the same version is restored": {
			pod: server, confirmed: controlPlanePod(server, "v1.37.2", "/a", encryptionFlag), written: controlPlanePod(server, "v1.37.2", ""),
			want: controlPlanePod(server, "v1.37.2", "/a", encryptionFlag),
		},
		"a flag without its file counts as lost": {
			pod: server, confirmed: controlPlanePod(server, "v1.37.2", "/a", auditFlag), written: controlPlanePod(server, "v1.37.2", "", auditFlag),
			want: controlPlanePod(server, "v1.37.2", "/a", auditFlag),
		},
		"any other edit is left to a drift repair": {
			pod: server, confirmed: controlPlanePod(server, "v1.37.2", "/a", auditFlag), written: controlPlanePod(server, "v1.37.2", "/a", auditFlag, "--v=4"),
		},
		"a scheduler that is found late keeps running": {
			pod: scheduler, confirmed: controlPlanePod(scheduler, "v1.36.3", "", "--v=4"), written: controlPlanePod(scheduler, "v1.37.2", ""),
			isLate: true, warning: "only a commit can now restart the Pod safely",
		},
		"an API server that is found late keeps running, and the node warns": {
			pod: server, confirmed: controlPlanePod(server, "v1.36.3", "/a", encryptionFlag), written: controlPlanePod(server, "v1.37.2", ""),
			isLate: true, warning: "the API server runs without encryption at rest, because another tool has replaced its manifest; " +
				"once all control-plane nodes are upgraded, run `perch upgrade --record --to v1.37.2`",
		},
		"an API server that is found late at the confirmed version is left to a drift repair": {
			pod: server, confirmed: controlPlanePod(server, "v1.37.2", "/a", encryptionFlag), written: controlPlanePod(server, "v1.37.2", ""), isLate: true,
		},
		"an API server that is found late keeps the keys with which it has served": {
			pod: server, confirmed: controlPlanePod(server, "v1.36.3", "/a", encryptionFlag, auditFlag), written: controlPlanePod(server, "v1.37.2", "/b", encryptionFlag),
			isLate: true, warning: "encryption configuration that is not the one in Git",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revisionOfText(t, "c1", c.pod, c.confirmed), lifecycle.Confirmed)
			if c.edited != "" {
				m.write(c.pod+".yaml", c.edited)
			}
			if c.isLate {
				m.rebuild() // The agent was stopped, so it has not seen the write.
				m.write(c.pod+".yaml", c.written)
				m.Repairer().Repair()
			} else {
				m.Repairer().Repair()
				m.write(c.pod+".yaml", c.written)
				m.Repairer().RepairConcurrently()
			}
			if c.want == "" {
				c.want = c.written
			}
			m.wantContent(c.pod, c.want)
			if warnings := m.upgradeWarnings(); !strings.Contains(warnings, c.warning) {
				t.Errorf("got the warnings %q, want %q", warnings, c.warning)
			}
		})
	}
}

func TestUpgradeRepairer_DropsTheUIDOfAnEditedFile(t *testing.T) {
	m := newMachine(t)
	confirmed := revisionOfText(t, "c1", "etcd", controlPlanePod("etcd", "3.6.16-0", ""))
	m.apply(confirmed, lifecycle.Confirmed)
	m.Repairer().Repair()
	m.write("etcd.yaml", strings.Replace(string(confirmed.Manifests[0].Update(7, "u1")), "3.6.16", "3.6.17", 1))
	m.Repairer().Repair()
	repaired := m.read("etcd.yaml")
	if strings.Contains(string(repaired.Data), "uid") {
		t.Errorf("the manifest has a UID:\n%s", repaired.Data)
	}
	m.apply(revisionOfText(t, "c2", "etcd", controlPlanePod("etcd", "3.6.17-0", "")), lifecycle.Unchanged)
	if !slices.Equal(m.read("etcd.yaml").Data, repaired.Data) {
		t.Error("the commit that records the version has rewritten the manifest")
	}
}

func TestUpgradeRepairer_LeavesAHeldPodAlone(t *testing.T) {
	const server = "kube-apiserver"
	m := newMachine(t)
	m.apply(revisionOfText(t, "c1", server, controlPlanePod(server, "v1.36.3", "/a", encryptionFlag)), lifecycle.Confirmed)
	m.Repairer().Repair()
	m.hold(func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/" + server: {}} })
	m.write(server+".yaml", controlPlanePod(server, "v1.37.2", ""))
	m.Repairer().RepairConcurrently()
	m.wantContent(server, controlPlanePod(server, "v1.37.2", ""))
}

// The API server of the change may have written objects with its new key, so no repair may return to the confirmed one.
func TestUpgradeRepairer_KeepsTheKeyOfAChangeInProgress(t *testing.T) {
	const server = "kube-apiserver"
	m := newMachine(t)
	m.apply(revisionOfText(t, "c1", server, controlPlanePod(server, "v1.36.3", "/old", encryptionFlag)), lifecycle.Confirmed)
	upgrade := func() {
		m.Repairer().Repair()
		m.write(server+".yaml", controlPlanePod(server, "v1.37.2", ""))
		m.Repairer().RepairConcurrently()
	}
	m.judge = func(context.Context, health.DesiredState) error {
		if m.ActiveRollback() != nil {
			return nil
		}
		upgrade()
		return &health.UnhealthyError{Reason: "the API server was replaced"}
	}
	m.apply(revisionOfText(t, "c2", server, controlPlanePod(server, "v1.36.3", "/new", encryptionFlag)), lifecycle.RolledBack)
	want := controlPlanePod(server, "v1.37.2", "/new", encryptionFlag)
	m.wantContent(server, want)
	upgrade()
	m.wantContent(server, want)
}

// A rollback can begin before the watcher has reacted to the tool's write.
func TestRollback_AdoptsTheRepairedManifest(t *testing.T) {
	const server = "kube-apiserver"
	m := newMachine(t)
	m.apply(revisionOfText(t, "c1", server, controlPlanePod(server, "v1.36.3", "/a", auditFlag)), lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error {
		if m.ActiveRollback() != nil {
			return nil
		}
		m.write(server+".yaml", controlPlanePod(server, "v1.37.2", ""))
		return &health.UnhealthyError{Reason: "the API server was replaced"}
	}
	m.apply(revisionOfText(t, "c2", server, controlPlanePod(server, "v1.36.3", "/a", auditFlag, "--v=4")), lifecycle.RolledBack)
	m.wantContent(server, controlPlanePod(server, "v1.37.2", "/a", auditFlag, "--v=4"))
}

func TestUpgradeRepairer_NeverUndoesTheRepairOfAnAPIServer(t *testing.T) {
	const server = "kube-apiserver"
	m := newMachine(t)
	m.apply(revisionOfText(t, "c1", server, controlPlanePod(server, "v1.36.3", "/a", auditFlag)), lifecycle.Confirmed)
	m.Repairer().Repair()
	m.write(server+".yaml", controlPlanePod(server, "v1.37.2", ""))
	m.Repairer().Repair()
	m.Repairer().UndoRepair(m.read(server + ".yaml"))
	m.wantContent(server, controlPlanePod(server, "v1.37.2", "/a", auditFlag))
}

// newEtcdDir returns a data directory whose WAL was last written some time ago.
func newEtcdDir(t *testing.T, age time.Duration) string {
	t.Helper()
	dir := t.TempDir()
	segment := filepath.Join(dir, "member", "wal", "0000000000000000-0000000000000000.wal")
	writtenAt := time.Now().Add(-age)
	if err := errors.Join(os.MkdirAll(filepath.Dir(segment), 0o700), os.WriteFile(segment, []byte("log"), 0o600), os.Chtimes(segment, writtenAt, writtenAt)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestUpgradeRepairer_KeepsEtcdOnItsData(t *testing.T) {
	const version = "3.6.16-0"
	current := newEtcdDir(t, time.Hour)
	stale := newEtcdDir(t, 72*time.Hour)
	newer := newEtcdDir(t, 0)
	member := func(tag, dir string, flags ...string) string {
		return controlPlanePod("etcd", tag, dir, append(flags, "--data-dir=/keys")...)
	}
	const oldFlag = "--experimental-initial-corrupt-check=true"
	for name, c := range map[string]struct{ confirmed, edited, written, want string }{
		"older data":     {confirmed: member(version, current), written: member(version, stale), want: member(version, current)},
		"an empty place": {confirmed: member(version, current), written: member(version, t.TempDir()), want: member(version, current)},
		"no volume":      {confirmed: member(version, current), written: member(version, ""), want: member(version, current)},
		"newer data":     {confirmed: member(version, current), written: member(version, newer), want: member(version, newer)},
		"an exact copy":  {confirmed: member(version, newer), written: member(version, newEtcdDir(t, 0), "--name=a"), want: ""},
		"a version that rejects the flags from Git": {
			confirmed: member(version, current, oldFlag), written: member("3.7.0-0", stale), want: member("3.7.0-0", current, oldFlag),
		},
		"a move that Git does not have yet": {
			confirmed: member(version, current), edited: member(version, newer), written: member(version, current, "--name=a"), want: member(version, newer),
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revisionOfText(t, "c1", "etcd", c.confirmed), lifecycle.Confirmed)
			m.Repairer().Repair()
			for _, text := range []string{c.edited, c.written} {
				if text != "" {
					m.write("etcd.yaml", text)
					m.Repairer().RepairConcurrently()
				}
			}
			m.wantContent("etcd", cmp.Or(c.want, c.written))
		})
	}
}

func TestHealthCheck_StartsAgainAfterARepair(t *testing.T) {
	const server = "kube-apiserver"
	for name, c := range map[string]struct {
		repairs int
		want    lifecycle.Outcome
	}{
		"one repair is followed":                   {1, lifecycle.Confirmed},
		"endless repairs end the change unblocked": {100, lifecycle.RolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revisionOfText(t, "c1", server, controlPlanePod(server, "v1.36.3", "/a", auditFlag)), lifecycle.Confirmed)
			m.judge = func(ctx context.Context, _ health.DesiredState) error {
				if c.repairs--; c.repairs < 0 || m.ActiveRollback() != nil {
					return nil
				}
				m.write(server+".yaml", controlPlanePod(server, "v1.36.3", ""))
				m.Repairer().RepairConcurrently()
				if ctx.Err() == nil {
					t.Error("the health check keeps waiting for a Pod that was replaced")
				}
				return &health.UnhealthyError{Reason: "the kubelet still has the previous version"}
			}
			m.apply(revisionOfText(t, "c2", server, controlPlanePod(server, "v1.36.3", "/a", auditFlag, "--v=4")), c.want)
			if blocked := m.Store.State().Rejected; len(blocked) > 0 {
				t.Errorf("got the blocks %+v, want none", blocked)
			}
		})
	}
}
