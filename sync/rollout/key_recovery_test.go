package rollout_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// brokenFlag keeps an API server from becoming ready.
	brokenFlag = "--audit-log-path=/broken"
	// wrongEndpoint is an address at which etcd does not listen.
	wrongEndpoint = "https://wrong.invalid:2379"
	// hungEndpoint is the address of an etcd that never responds.
	hungEndpoint = "https://hung.invalid:2379"
	// unclearedNote is part of the report about a key that etcd has not cleared.
	unclearedNote = "etcd has not confirmed"

	secretPath    = "/registry/secrets/default/late"
	configMapPath = "/registry/configmaps/default/late"
)

// unreadyWriterNode has an API server that is unready with brokenFlag, with the key "dead", or without the key of a Secret.
// A health check lasts until its deadline, and etcd takes a second to return each object.
type unreadyWriterNode struct {
	*surveyedNode
	first state.Revision
	// isEtcdFrozen makes requests hang, and requests counts them.
	isEtcdFrozen bool
	requests     int
	// isEtcdFast makes etcd return all objects at once.
	isEtcdFast bool
	// steps holds the progress messages.
	steps []string
	// refusesUntil is the time before which requests fail at once.
	refusesUntil time.Time
	// onWrite is called after the API server's manifest has been replaced, with the keys of the old one.
	onWrite func(oldKeys string)
	// onCheck is called before each observation of a health check.
	onCheck func()
}

func newUnreadyWriterNode(t *testing.T) *unreadyWriterNode {
	m := &encryptionNode{machine: newMachine(t), keysDir: t.TempDir()}
	n := &unreadyWriterNode{surveyedNode: &surveyedNode{encryptionNode: m, objects: map[string]string{}}}
	n.onWrite = func(string) {}
	n.onCheck = func() {}
	n.connect()
	return n
}

// runUnreadyWriter runs a test with a fake clock, on a node that has confirmed an API server with the key "old".
func runUnreadyWriter(t *testing.T, name string, test func(*testing.T, *unreadyWriterNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := newUnreadyWriterNode(t)
		n.first = n.newRevision("old", "--v=1")
		n.mustApply(n.first, lifecycle.Confirmed)
		test(t, n)
	})
}

func (n *unreadyWriterNode) connect() {
	n.Storage = n
	n.Progress = n
	n.judge = n.checkHealth
	n.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
		err := write()
		if old.File == "kube-apiserver.yaml" {
			n.onWrite(nameKeys(old))
		}
		return false, err
	}
	n.rebuild()
}

func (n *unreadyWriterNode) restartAgent() {
	n.stop()
	n.start()
	n.connect()
}

func (n *unreadyWriterNode) VisitStorage(ctx context.Context, s etcd.Storage, dir, after string, visit func(string, []byte)) error {
	n.requests++
	if time.Now().Before(n.refusesUntil) || slices.Contains(s.Endpoints, wrongEndpoint) {
		return errors.New("connection refused")
	}
	if n.isEtcdFrozen || slices.Contains(s.Endpoints, hungEndpoint) {
		<-ctx.Done()
		return ctx.Err()
	}
	if !n.isEtcdFast {
		return n.surveyedNode.VisitStorage(ctx, s, dir, after, visit)
	}
	for _, key := range slices.Sorted(maps.Keys(n.objects)) {
		visit(key, []byte(n.objects[key]))
	}
	return nil
}

func (n *unreadyWriterNode) ReportStep(step string)         { n.steps = append(n.steps, step) }
func (n *unreadyWriterNode) ReportActivity(status.Activity) {}

// nameKeys returns the argument of newRevision from which an API server has its configuration.
func nameKeys(server render.Manifest) string {
	return filepath.Base(filepath.Dir(manifestset.LocateEncryptionConfig(&server)))
}

func (n *unreadyWriterNode) isReady(server render.Manifest) bool {
	keys := strings.Split(nameKeys(server), "-")
	secret, hasSecret := n.objects[secretPath]
	canRead := slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(secret, secretboxPrefix+key+":") })
	isBroken := strings.Contains(string(server.Data), brokenFlag) || slices.Contains(keys, "dead")
	return !isBroken && (!hasSecret || canRead)
}

func (n *unreadyWriterNode) checkHealth(ctx context.Context, want health.DesiredState) error {
	server := want.Running.Of("kube-apiserver.yaml")
	for deadline := time.Now().Add(cmp.Or(want.Timeout, 5*time.Minute)); time.Now().Before(deadline); {
		n.onCheck()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if server == nil {
			return nil
		}
		if n.isReady(*server) {
			if want.OnAPIServerReady != nil {
				want.OnAPIServerReady()
			}
			return nil
		}
		if want.OnUnhealthy != nil {
			if err := want.OnUnhealthy(ctx); err != nil {
				return err
			}
		}
		wait.Sleep(ctx, time.Second)
	}
	return &health.UnhealthyError{Reason: "the API server is not ready"}
}

func (n *unreadyWriterNode) store(path, key string) {
	n.objects[path] = secretboxPrefix + key + ":data"
}

// storeWhileStopping lets the API server with some keys write an object after its manifest has been replaced.
func (n *unreadyWriterNode) storeWhileStopping(keys, path string) {
	n.onWrite = func(oldKeys string) {
		if oldKeys == keys {
			n.store(path, strings.Split(keys, "-")[0])
		}
	}
}

// recordWrites returns the keys of the API servers that are replaced from now on, and the time of the last write.
func (n *unreadyWriterNode) recordWrites() (replaced *[]string, last *time.Time) {
	replaced, last = new([]string), new(time.Time)
	previous := n.onWrite
	n.onWrite = func(oldKeys string) {
		previous(oldKeys)
		*replaced = append(*replaced, oldKeys)
		*last = time.Now()
	}
	return replaced, last
}

// stopAgentWhen applies a revision, and restarts the agent at the first observation at which a condition holds.
func (n *unreadyWriterNode) stopAgentWhen(next state.Revision, condition func() bool) {
	n.t.Helper()
	ctx, cancel := context.WithCancel(n.t.Context())
	defer cancel()
	n.onCheck = func() {
		if condition() {
			cancel()
		}
	}
	if outcome, err := n.Apply(ctx, next); outcome != lifecycle.Interrupted {
		n.t.Fatalf("Apply() = %s, %v; want an interruption", outcome, err)
	}
	n.onCheck = func() {}
	n.restartAgent()
}

// leaveUnready leaves a change open whose API server has the keys "new-old", and has never been ready.
func (n *unreadyWriterNode) leaveUnready() {
	n.t.Helper()
	n.stopAgentWhen(n.newRevision("new-old", brokenFlag), func() bool { return true })
}

func (n *unreadyWriterNode) wantKeys(want string) {
	n.t.Helper()
	if got := nameKeys(n.read("kube-apiserver.yaml")); got != want {
		n.t.Errorf("the API server has the keys %s, want %s", got, want)
	}
}

func (n *unreadyWriterNode) wantUnclearedNote(want bool) {
	n.t.Helper()
	records := n.Store.State().Records
	reason := records[len(records)-1].Reason
	hasNote := strings.Count(reason, unclearedNote) == 1
	hasRemnant := strings.Contains(reason, "search of etcd") || strings.HasSuffix(reason, "; ")
	if hasNote != want || (hasRemnant && !want) {
		n.t.Errorf("the history has the reason %q; want a note about uncleared keys: %t", reason, want)
	}
}

// addOldObjects adds objects that a search reads before any other.
func (n *unreadyWriterNode) addOldObjects(count int) {
	for i := range count {
		n.store(fmt.Sprint("/registry/a/default/", i), "old")
	}
}

func TestRollback_KeepsAKeyThatStoredObjectsNeed(t *testing.T) {
	runUnreadyWriter(t, "the old configuration never returns if etcd shows the object in time", func(t *testing.T, n *unreadyWriterNode) {
		n.onCheck = func() { n.store(secretPath, "new") }
		replaced, _ := n.recordWrites()
		bad := n.newRevision("new-old", brokenFlag)
		n.mustApply(bad, lifecycle.RolledBack, "because etcd has secrets that need the secretbox key new")
		n.wantServer("new-old")
		n.wantFate(bad, fateBlocked)
		if want := []string{"old", "new-old"}; !slices.Equal(*replaced, want) {
			t.Errorf("the replaced API servers had the keys %q, want %q", *replaced, want)
		}
	})
	runUnreadyWriter(t, "a Secret from the last moment brings the key back within seconds", func(t *testing.T, n *unreadyWriterNode) {
		n.storeWhileStopping("new-old", secretPath)
		start := time.Now()
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("new-old")
		n.wantUnclearedNote(false)
		if took := time.Since(start) - 5*time.Minute; took > 15*time.Second {
			t.Errorf("the rollback took %s", took)
		}
	})
	runUnreadyWriter(t, "the old API server is ready without the object", func(_ *testing.T, n *unreadyWriterNode) {
		n.storeWhileStopping("new-old", configMapPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack, "configmaps that need")
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "the object precedes the position of an unfinished search", func(_ *testing.T, n *unreadyWriterNode) {
		n.addOldObjects(5)
		n.storeWhileStopping("new-old", "/registry/a/a/late")
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "the object is the last of a large etcd", func(_ *testing.T, n *unreadyWriterNode) {
		n.addOldObjects(300)
		n.storeWhileStopping("new-old", configMapPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "the agent stops after it has restored the old manifest", func(_ *testing.T, n *unreadyWriterNode) {
		n.storeWhileStopping("new-old", configMapPath)
		n.stopAgentWhen(n.newRevision("new-old", brokenFlag), func() bool { return len(n.objects) > 0 })
		n.wantKeys("old")
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "etcd answers only after the node has become degraded", func(t *testing.T, n *unreadyWriterNode) {
		n.isEtcdFrozen = true
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded, unclearedNote, n.configFile("new-old"))
		n.wantKeys("old")
		n.restartAgent()
		n.wantResume(lifecycle.Degraded)
		n.isEtcdFrozen = false
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "etcd answers a minute after the node is healthy", func(_ *testing.T, n *unreadyWriterNode) {
		n.store(configMapPath, "new")
		n.refusesUntil = time.Now().Add(6 * time.Minute)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "other nodes write with a key that the failed server only reads", func(_ *testing.T, n *unreadyWriterNode) {
		n.store(configMapPath, "new")
		n.mustApply(n.newRevision("old-new", brokenFlag), lifecycle.RolledBack)
		n.wantServer("old-new")
	})
	runUnreadyWriter(t, "the failed server has written plaintext", func(_ *testing.T, n *unreadyWriterNode) {
		n.onCheck = func() { n.objects[configMapPath] = "plaintext" }
		n.mustApply(n.newRevision("identity-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("identity-old")
	})
	runUnreadyWriter(t, "a KMS plugin returns with its configuration", func(t *testing.T, n *unreadyWriterNode) {
		next := n.revision("kms", brokenFlag)
		n.replaceKeys("kms", "new-old", "  - kms: {apiVersion: v2, name: plugin, endpoint: 'unix:///run/kms/socket'}\n")
		n.onCheck = func() {
			if n.Store.State().InProgress.IsRollingBack() && !strings.Contains(n.files(), "kms.yaml") {
				n.store(configMapPath, "new")
			}
		}
		n.mustApply(next, lifecycle.RolledBack, "and the KMS plugin")
		n.wantServer("kms")
		n.wantFiles("kms.yaml=kms:v1.37.2 kube-apiserver.yaml=kube-apiserver:v1.37.2")
	})
	runUnreadyWriter(t, "an operator requests the rollback", func(t *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.store(secretPath, "new")
		n.hold(holdAt(n.first))
		if _, err := n.RollBack("an operator asked"); err != nil {
			t.Fatal(err)
		}
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "an operator has put the old manifest back by hand", func(t *testing.T, n *unreadyWriterNode) {
		old := n.read("kube-apiserver.yaml")
		n.leaveUnready()
		n.store(configMapPath, "new")
		n.write(old.File, string(old.Data))
		if _, err := n.RollBack("an operator asked"); err != nil {
			t.Fatal(err)
		}
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "an earlier release has started the change", func(t *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		stored := n.Store.State()
		stored.InProgress.HasChangedEncryption = false
		if err := n.Store.Save(stored); err != nil {
			t.Fatal(err)
		}
		n.storeWhileStopping("new-old", configMapPath)
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "a hold does not stop a rollback that is under way", func(_ *testing.T, n *unreadyWriterNode) {
		n.onCheck = func() { n.hold(holdNode) }
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "a degraded node waits for the release of a held API server", func(t *testing.T, n *unreadyWriterNode) {
		n.isEtcdFrozen = true
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded)
		n.isEtcdFrozen = false
		n.hold(holdPod("kube-apiserver"))
		_, err := n.Resume(t.Context())
		has(t, err, "has not put the key back", "perch release --pod")
		n.wantKeys("old")
		n.hold(release)
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
}

// replaceKeys gives a configuration the providers of another, followed by some text.
func (n *unreadyWriterNode) replaceKeys(name, source, suffix string) {
	n.t.Helper()
	n.newRevision(source, "--v=1")
	data, err := os.ReadFile(n.configFile(source))
	if err == nil {
		err = os.WriteFile(n.configFile(name), append(data, suffix...), 0o600)
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func TestRollback_FindsAKeyWhileTheEtcdForEventsHangs(t *testing.T) {
	const eventsFlag = "--etcd-servers-overrides=/events#" + hungEndpoint
	const badFlags = eventsFlag + ", " + brokenFlag
	newNode := func(t *testing.T) *unreadyWriterNode {
		n := newUnreadyWriterNode(t)
		n.mustApply(n.newRevision("old", eventsFlag), lifecycle.Confirmed)
		return n
	}
	runInBubble(t, "the Secret is stored after the main etcd has been read", func(t *testing.T) {
		n := newNode(t)
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("new-old", badFlags), lifecycle.RolledBack)
		n.wantKeys("new-old")
	})
	runInBubble(t, "the key is that of an earlier attempt", func(t *testing.T) {
		n := newNode(t)
		n.stopAgentWhen(n.newRevision("new-old", badFlags), func() bool { return true })
		n.onCheck = func() {
			if n.Store.State().InProgress.IsRollingBack() {
				n.store(secretPath, "new")
			}
		}
		n.mustApply(n.newRevision("newer-old", badFlags), lifecycle.RolledBack)
		n.wantKeys("new-old")
	})
}

func TestRollback_DropsAKeyWithoutEvidence(t *testing.T) {
	runUnreadyWriter(t, "no object needs it", func(_ *testing.T, n *unreadyWriterNode) {
		n.store(secretPath, "old")
		bad := n.newRevision("dead-old", "--v=1")
		n.mustApply(bad, lifecycle.RolledBack)
		n.wantServer("old")
		n.wantFate(bad, fateBlocked)
		n.wantUnclearedNote(false)
	})
	runUnreadyWriter(t, "etcd clears it after an outage", func(_ *testing.T, n *unreadyWriterNode) {
		n.isEtcdFrozen = true
		n.store(secretPath, "unknown")
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded, unclearedNote)
		n.isEtcdFrozen = false
		n.store(secretPath, "old")
		n.wantResume(lifecycle.RolledBack)
		n.wantUnclearedNote(false)
	})
	runUnreadyWriter(t, "an operator replaces the object during a hold", func(_ *testing.T, n *unreadyWriterNode) {
		n.isEtcdFrozen = true
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded)
		n.isEtcdFrozen = false
		n.hold(holdPod("kube-apiserver"))
		n.wantResume(lifecycle.Degraded)
		n.store(secretPath, "unknown")
		n.hold(release)
		n.wantResume(lifecycle.Degraded)
		delete(n.objects, secretPath)
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("old")
	})
	runUnreadyWriter(t, "the failed commit also has a wrong address for etcd", func(_ *testing.T, n *unreadyWriterNode) {
		n.mustApply(n.newRevision("dead-old", "--etcd-servers="+wrongEndpoint), lifecycle.RolledBack)
		n.wantUnclearedNote(false)
	})
	runUnreadyWriter(t, "plaintext is older than a configuration that only reads it", func(_ *testing.T, n *unreadyWriterNode) {
		n.objects[configMapPath] = "plaintext"
		n.mustApply(n.newRevision("dead-old-identity", "--v=1"), lifecycle.RolledBack)
		n.wantServer("old")
	})
	runUnreadyWriter(t, "the commit has changed the secret of a key in use", func(t *testing.T, n *unreadyWriterNode) {
		n.store(secretPath, "old")
		bad := n.newRevision("dead", "--v=1")
		text := "resources: [{resources: ['*.*'], providers: [{secretbox: {keys: [{name: old, secret: b3RoZXI=}]}}]}]"
		if err := os.WriteFile(n.configFile("dead"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		bad.Overrides = []nodeselect.Override{guard.RehearsalCheck.OverrideFor(bad.ContentID, rehearsal.CheckStoredObjects)}
		n.mustApply(bad, lifecycle.RolledBack, unclearedNote)
		n.wantServer("old")
	})
	for name, test := range map[string]struct {
		prepare func(*unreadyWriterNode)
		cause   string
		maxWait time.Duration
	}{
		"etcd never answers": {func(n *unreadyWriterNode) { n.isEtcdFrozen = true }, "deadline exceeded", 3 * time.Minute},
		"etcd is too large":  {func(n *unreadyWriterNode) { n.addOldObjects(1200) }, "deadline exceeded", 16 * time.Minute},
		"etcd.mode is none": {func(n *unreadyWriterNode) {
			n.Storage = keysurvey.Disconnected{}
			n.rebuild()
		}, "etcd.mode is none", 0},
	} {
		runUnreadyWriter(t, name, func(t *testing.T, n *unreadyWriterNode) {
			test.prepare(n)
			_, restoredAt := n.recordWrites()
			start := time.Now()
			bad := n.newRevision("new-old", brokenFlag)
			n.mustApply(bad, lifecycle.RolledBack, unclearedNote, "their key is in "+n.configFile("new-old"), test.cause)
			n.wantServer("old")
			n.wantFate(bad, fateBlocked)
			if delay := restoredAt.Sub(start) - 5*time.Minute; delay > 5*time.Second {
				t.Errorf("the old manifest was restored %s after the deadline", delay)
			}
			if took := time.Since(*restoredAt); took > test.maxWait {
				t.Errorf("the rollback ended %s after its write, want at most %s", took, test.maxWait)
			}
		})
	}
	runUnreadyWriter(t, "the rollback begins before the API server is replaced", func(t *testing.T, n *unreadyWriterNode) {
		n.store(configMapPath, "new")
		n.judge = unhealthyWith("kms:v1.37.2")
		next := n.revision("kms", "--v=1")
		n.replaceKeys("kms", "new-old", "")
		n.mustApply(next, lifecycle.RolledBack)
		n.wantServer("old")
		if n.requests > 0 {
			t.Errorf("etcd got %d requests", n.requests)
		}
	})
	runUnreadyWriter(t, "only the write of the API server waits for etcd", func(t *testing.T, n *unreadyWriterNode) {
		n.etcdErr = keysurvey.ErrDisconnected
		next := n.revision("kms", brokenFlag)
		n.replaceKeys("kms", "new-old", "")
		n.mustApply(next, lifecycle.RolledBack)
		if n.requests != 2 {
			t.Errorf("etcd got %d requests, want one before that write and one at the end", n.requests)
		}
	})
	runUnreadyWriter(t, "a change that keeps the configuration does not concern etcd", func(t *testing.T, n *unreadyWriterNode) {
		n.onCheck = func() {
			if n.Store.State().InProgress.HasChangedEncryption {
				t.Fatal("the state says that the encryption has changed")
			}
		}
		n.mustApply(n.newRevision("old", brokenFlag), lifecycle.RolledBack)
		if steps := strings.Join(n.steps, "\n"); n.requests > 0 || strings.Contains(steps, "searching etcd") {
			t.Errorf("etcd got %d requests during these steps:\n%s", n.requests, steps)
		}
	})
	runUnreadyWriter(t, "two failed commits with the same keys get one note", func(_ *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.isEtcdFrozen = true
		n.mustApply(n.newRevision("new-old", brokenFlag+"/too"), lifecycle.RolledBack)
		n.wantUnclearedNote(true)
	})
	runUnreadyWriter(t, "a degraded node does not keep reading etcd", func(t *testing.T, n *unreadyWriterNode) {
		n.store(secretPath, "unknown")
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded, unclearedNote)
		n.requests = 0
		for start := time.Now(); time.Since(start) < time.Hour; {
			n.wantResume(lifecycle.Degraded)
		}
		if n.requests == 0 || n.requests > 10 {
			t.Errorf("etcd was searched %d times in an hour", n.requests)
		}
	})
}

func TestRollback_AdviceLeadsOutIfTheKeptConfigurationFails(t *testing.T) {
	runUnreadyWriter(t, "a fix keeps the key and removes the provider that fails", func(t *testing.T, n *unreadyWriterNode) {
		n.onCheck = func() { n.store(secretPath, "new") }
		n.mustApply(n.newRevision("new-dead-old", "--v=1"), lifecycle.Degraded, "push a fix", "secrets that need the secretbox key new")
		n.mustApply(n.newRevision("new-dead-old", "--v=2"), lifecycle.Degraded)
		n.restartAgent()
		if got := n.Store.State().InProgress.NeededKeys; !slices.Equal(got, []string{"secrets that need the secretbox key new"}) {
			t.Errorf("the advice would name %q", got)
		}
		n.mustApply(n.first, lifecycle.Refused, "push a fix that keeps it")
		n.wantKeys("new-dead-old")
		n.mustApply(n.newRevision("new-old", "--v=1"), lifecycle.Confirmed)
		n.wantServer("new-old")
		n.wantUnclearedNote(false)
	})
	runUnreadyWriter(t, "two failed commits have written with different keys", func(_ *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.isEtcdFast = true
		n.onWrite = func(string) {
			n.store("/registry/configmaps/default/a", "new")
			n.store("/registry/configmaps/default/b", "newer")
		}
		n.mustApply(n.newRevision("newer-old", brokenFlag), lifecycle.Degraded, "push a fix that has the keys of both")
		n.wantServer("newer-old")
		n.mustApply(n.newRevision("newer-new-old", "--v=1"), lifecycle.Confirmed)
	})
}

func TestFix_KeepsAKeyThatStoredObjectsNeed(t *testing.T) {
	for kind, flag := range map[string]string{"a fix": "--v=2", "a revert": "--v=1"} {
		runUnreadyWriter(t, kind+" without the key is refused", func(_ *testing.T, n *unreadyWriterNode) {
			n.leaveUnready()
			n.store(secretPath, "new")
			next := n.newRevision("old", flag)
			override := guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckStoredObjects)
			n.mustApply(next, lifecycle.Refused, "secrets that need the secretbox key new", override.Of)
			n.wantKeys("new-old")
		})
		runUnreadyWriter(t, kind+" with the printed override drops it", func(_ *testing.T, n *unreadyWriterNode) {
			n.leaveUnready()
			n.store(configMapPath, "new")
			next := n.newRevision("old", flag)
			next.Overrides = []nodeselect.Override{guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckStoredObjects)}
			n.mustApply(next, lifecycle.Confirmed)
			n.wantKeys("old")
		})
		runUnreadyWriter(t, kind+" drops a key that no object needs", func(_ *testing.T, n *unreadyWriterNode) {
			n.leaveUnready()
			n.store(secretPath, "old")
			n.mustApply(n.newRevision("old", flag), lifecycle.Confirmed)
			n.wantUnclearedNote(false)
		})
		runUnreadyWriter(t, kind+" does not wait for etcd before its write", func(t *testing.T, n *unreadyWriterNode) {
			n.leaveUnready()
			n.isEtcdFrozen = true
			_, writtenAt := n.recordWrites()
			start := time.Now()
			n.mustApply(n.newRevision("old", flag), lifecycle.Confirmed)
			n.wantUnclearedNote(true)
			if delay := writtenAt.Sub(start); delay > 3*time.Second {
				t.Errorf("the manifest was written after %s", delay)
			}
		})
		for _, path := range []string{secretPath, configMapPath} {
			runUnreadyWriter(t, kind+" is rolled back to the key for "+path, func(t *testing.T, n *unreadyWriterNode) {
				n.leaveUnready()
				n.storeWhileStopping("new-old", path)
				replaced, _ := n.recordWrites()
				n.mustApply(n.newRevision("old", flag), lifecycle.RolledBack, "that need the secretbox key new")
				n.wantServer("new-old")
				if len(*replaced) != 2 {
					t.Errorf("the replaced API servers had the keys %q, want two servers", *replaced)
				}
			})
		}
	}
	runUnreadyWriter(t, "a fix of another Pod interrupts the rollback after its write", func(_ *testing.T, n *unreadyWriterNode) {
		n.storeWhileStopping("new-old", "/registry/z/late")
		n.addOldObjects(5)
		n.stopAgentWhen(n.newRevision("new-old", brokenFlag), func() bool { return n.objects["/registry/z/late"] != "" })
		n.mustApply(withPods(n.first, "web=web:1"), lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runUnreadyWriter(t, "a stuck revert gets the key once etcd answers and the hold ends", func(_ *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.store(secretPath, "new")
		n.isEtcdFrozen = true
		n.mustApply(n.first, lifecycle.Degraded)
		n.isEtcdFrozen = false
		n.hold(holdPod("kube-apiserver"))
		n.wantResume(lifecycle.Degraded)
		n.wantKeys("old")
		n.hold(release)
		n.wantResume(lifecycle.RolledBack)
		n.wantServer("new-old")
	})
	runInBubble(t, "a node without an older API server needs a fix with the key", func(t *testing.T) {
		n := newUnreadyWriterNode(t)
		n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.Degraded)
		n.storeWhileStopping("new-old", secretPath)
		n.mustApply(n.newRevision("old", "--v=1"), lifecycle.Degraded, "secrets that need", n.configFile("new-old"))
		n.mustApply(n.newRevision("new-old", "--v=1"), lifecycle.Confirmed)
	})
	runUnreadyWriter(t, "an operator's revision without the key is refused", func(_ *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.store(secretPath, "new")
		n.mustApply(fromOperator(n.newRevision("old", "--v=2")), lifecycle.Refused, "--override", guard.EncryptionKeyOfRollback.Override().Of)
	})
	runUnreadyWriter(t, "a fix with the key does not ask etcd", func(t *testing.T, n *unreadyWriterNode) {
		n.leaveUnready()
		n.store(secretPath, "new")
		n.mustApply(n.newRevision("newer-new-old", "--v=2"), lifecycle.Confirmed)
		n.wantUnclearedNote(false)
		if n.requests > 0 {
			t.Errorf("etcd got %d requests", n.requests)
		}
	})
	runUnreadyWriter(t, "a revert does not drop the key of a server that has been ready", func(_ *testing.T, n *unreadyWriterNode) {
		n.interruptAt(n.newRevision("new-old", "--v=2"), "kube-apiserver")
		n.isEtcdFrozen = true
		n.mustApply(n.first, lifecycle.Refused, "has been ready")
	})
	runUnreadyWriter(t, "a revert does not drop a key that only reads since a fix", func(_ *testing.T, n *unreadyWriterNode) {
		n.interruptAt(n.newRevision("new-old", "--v=2"), "kube-apiserver")
		n.interruptAt(n.newRevision("old-new", "--v=3"), "kube-apiserver")
		n.isEtcdFrozen = true
		n.mustApply(n.first, lifecycle.Refused, "has been ready")
	})
	for _, keys := range []string{"old-new", "old-identity"} {
		runUnreadyWriter(t, "a revert drops a key that only reads: "+keys, func(_ *testing.T, n *unreadyWriterNode) {
			n.interruptAt(n.newRevision(keys, "--v=2"), "kube-apiserver")
			n.mustApply(n.first, lifecycle.Confirmed)
			n.wantServer("old")
		})
	}
}

func TestRollout_KeepsANeededKeyInAnOperatorsRollback(t *testing.T) {
	for keys, test := range map[string]struct {
		storedKey string
		overrides []nodeselect.Override
	}{
		"new-old":      {storedKey: "new"},
		"old":          {storedKey: "old"},
		"old-override": {storedKey: "new", overrides: []nodeselect.Override{guard.EncryptionKeyOfRollback.Override()}},
	} {
		runUnreadyWriter(t, "it ends with the keys "+keys, func(t *testing.T, n *unreadyWriterNode) {
			n.mustApply(n.newRevision("old", "--v=2"), lifecycle.Confirmed)
			n.leaveUnready()
			n.store(configMapPath, test.storedKey)
			requested := fromOperator(n.first)
			requested.Overrides = test.overrides
			target, err := n.KeepKeys(t.Context(), requested)
			if err != nil {
				t.Fatal(err)
			}
			n.mustApply(target, lifecycle.Confirmed)
			n.wantServer(strings.TrimSuffix(keys, "-override"))
		})
	}
}

func TestFix_DropsAKeyThatWasServedIfNoObjectNeedsIt(t *testing.T) {
	for flag, want := range map[string]lifecycle.Outcome{"--v=1": lifecycle.Refused, "--v=2": lifecycle.Confirmed} {
		runUnreadyWriter(t, string(want), func(_ *testing.T, n *unreadyWriterNode) {
			n.interruptAt(withPods(n.newRevision("new-old", "--v=1"), "web=web:1"), "web:1")
			n.mustApply(n.newRevision("old", flag), want)
		})
	}
}

func TestRollback_LogsOnlyAKeyThatIsNotCleared(t *testing.T) {
	for _, isEtcdFrozen := range []bool{false, true} {
		runUnreadyWriter(t, fmt.Sprint("etcd is frozen: ", isEtcdFrozen), func(t *testing.T, n *unreadyWriterNode) {
			n.isEtcdFrozen = isEtcdFrozen
			hook := logtest.NewLocal(n.Log.(*logrus.Logger))
			n.mustApply(n.newRevision("new-old", brokenFlag), lifecycle.RolledBack)
			isCaveat := func(entry *logrus.Entry) bool {
				return entry.Message == "" || strings.HasPrefix(entry.Message, "an encryption")
			}
			if got := slices.ContainsFunc(hook.AllEntries(), isCaveat); got != isEtcdFrozen {
				t.Errorf("the log has a caveat: %t, want %t", got, isEtcdFrozen)
			}
		})
	}
}
