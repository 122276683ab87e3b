package rollout_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const secretboxPrefix = "k8s:enc:secretbox:v1:"

// surveyedNode is a node without rehearsals. Its etcd takes a second to return each object.
type surveyedNode struct {
	*encryptionNode
	objects map[string]string
	etcdErr error
}

// runSurveyedNode runs a test with a fake clock, on a node that has confirmed an API server with some keys.
// The name becomes part of a path in YAML, so it must have no comma or brace.
func runSurveyedNode(t *testing.T, name, keys string, test func(*testing.T, *surveyedNode)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &surveyedNode{encryptionNode: &encryptionNode{machine: newMachine(t), keysDir: t.TempDir()}, objects: map[string]string{}}
			n.Storage = n
			n.rebuild()
			n.mustApply(n.newRevision(keys, "--v=1"), lifecycle.Confirmed)
			test(t, n)
		})
	})
}

func (n *surveyedNode) VisitStorage(ctx context.Context, _ etcd.Storage, dir, after string, visit func(string, []byte)) error {
	for _, key := range slices.Sorted(maps.Keys(n.objects)) {
		if key <= after || !strings.HasPrefix(key, dir) {
			continue
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
		visit(key, []byte(n.objects[key]))
	}
	return n.etcdErr
}

// newRevision returns an API server that encrypts all resources. Hyphens separate the names of the keys.
func (n *surveyedNode) newRevision(keys, flag string) state.Revision {
	next := n.revision(keys, flag)
	next.ContentID = "content-" + keys
	text := "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: ['*.*']\n  providers:\n"
	for key := range strings.SplitSeq(keys, "-") {
		if key == "identity" {
			text += "  - identity: {}\n"
		} else {
			text += fmt.Sprintf("  - secretbox: {keys: [{name: %s, secret: %s}]}\n", key, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", key)))
		}
	}
	if err := os.WriteFile(n.configFile(keys), []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
	return next
}

// mustApply checks the outcome of a revision, and that its error contains the given texts.
func (m *machine) mustApply(next state.Revision, want lifecycle.Outcome, texts ...string) {
	m.t.Helper()
	if err := m.apply(next, want); len(texts) > 0 {
		has(m.t, err, texts...)
	}
}

func (n *surveyedNode) mustWaitForSurvey(next state.Revision, text string) {
	n.t.Helper()
	_, err := n.Apply(n.t.Context(), next)
	if preflight, ok := errors.AsType[*rollout.PreflightError](err); !ok || preflight.Refusal != nil || preflight.Check != lifecycle.CheckKeys {
		n.t.Fatalf("the error is %v, want a wait for the survey", err)
	}
	has(n.t, err, text)
}

func TestRollout_DropsAKeyOnlyAfterASurvey(t *testing.T) {
	runSurveyedNode(t, "the last object of a long survey refuses the commit until it is rewritten", "new-old", func(t *testing.T, n *surveyedNode) {
		for i := range 30 {
			n.objects[fmt.Sprint("/registry/secrets/default/a", i)] = secretboxPrefix + "new:data"
		}
		n.objects["/registry/secrets/default/last"] = secretboxPrefix + "old:data"
		next := n.newRevision("new", "--v=1")
		n.mustWaitForSurvey(next, "still searching")
		n.mustApply(next, lifecycle.Refused, "rewrite the objects", "perch retry")
		n.objects["/registry/secrets/default/last"] = secretboxPrefix + "new:data"
		if _, err := n.Retry([]string{next.Digest}); err != nil {
			t.Fatal(err)
		}
		n.mustWaitForSurvey(next, "still searching")
		n.mustApply(next, lifecycle.Confirmed)
	})
	runSurveyedNode(t, "plaintext under a wildcard needs identity", "new-identity", func(_ *testing.T, n *surveyedNode) {
		n.objects["/registry/deployments/default/web"] = `{"apiVersion": "apps/v1", "kind": "Deployment"}`
		n.mustApply(n.newRevision("new", "--v=1"), lifecycle.Refused, "rewrite the objects")
	})
	runSurveyedNode(t, "the API server's own records do not", "new-identity", func(_ *testing.T, n *surveyedNode) {
		n.objects["/registry/masterleases/192.0.2.11"] = `{"apiVersion": "v1", "kind": "Endpoints"}`
		n.mustApply(n.newRevision("new", "--v=1"), lifecycle.Confirmed)
	})
	runSurveyedNode(t, "a commit without etcd yields to a newer one or to the printed override", "new-old", func(_ *testing.T, n *surveyedNode) {
		n.etcdErr = errors.New("connection refused")
		next := n.newRevision("new", "--v=1")
		override := guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckStoredObjects)
		n.mustWaitForSurvey(next, override.Of)
		n.mustApply(n.newRevision("new-old", "--v=2"), lifecycle.Confirmed)
		next.Overrides = []nodeselect.Override{override}
		n.mustApply(next, lifecycle.Confirmed)
	})
}

func TestRollout_KeepsKeysInAnOperatorsRollback(t *testing.T) {
	for keys, overrides := range map[string][]nodeselect.Override{"new-old": nil, "old": {guard.EncryptionKeyOfRollback.Override()}} {
		runSurveyedNode(t, "it ends with the keys "+keys, "old", func(t *testing.T, n *surveyedNode) {
			first := n.Store.State().Confirmed.Digest
			n.mustApply(n.newRevision("new-old", "--v=2"), lifecycle.Confirmed)
			n.etcdErr = errors.New("connection refused")
			target, err := n.loadForOperator(first)
			if err != nil {
				t.Fatal(err)
			}
			target.Overrides = overrides
			if target, err = n.KeepKeys(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			n.mustApply(target, lifecycle.Confirmed)
			n.wantServer(keys)
		})
	}
}
