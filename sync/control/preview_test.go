package control_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

func TestPreviewRollback_DescribesAnAbortedChange(t *testing.T) {
	for name, c := range map[string]struct {
		isAdopted, isLost bool
		wantPods          string
	}{
		"a removed and an added Pod": {wantPods: "kube-system/etcd, kube-system/web"},
		"an adopted Pod stays":       {isAdopted: true, wantPods: "kube-system/etcd"},
		"the revision is lost":       {isLost: true, wantPods: "none known"},
	} {
		t.Run(name, func(t *testing.T) {
			n, revisions := site(t)
			web, parseErr := render.Parse("web.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: kube-system}\nspec: {containers: [{name: a, image: a}]}\n"))
			store, err := state.Open(n.Dir)
			if err := errors.Join(parseErr, err); err != nil {
				t.Fatal(err)
			}
			next := state.Revision{Origin: state.Origin{Commit: "c3", Subject: "Add web"}, Manifests: render.Manifests{web}}
			next.Digest = next.Manifests.Digest()
			if !c.isLost {
				err = store.Stage(next)
			}
			stored := store.State()
			stored.InProgress = &state.Transaction{From: revisions[1].Origin, To: next.Origin}
			if c.isAdopted {
				stored.Facts.MarkFound([]string{web.File})
			}
			if err := errors.Join(err, store.Save(stored), store.Close()); err != nil {
				t.Fatal(err)
			}
			want := "Undo:    c3 \"Add web\"\nRestore: c2 \"\"\nPods:    " + c.wantPods + "\n"
			if preview, err := n.PreviewRollback(""); err != nil || preview.String() != want {
				t.Errorf("PreviewRollback() = %q, %v; want %q", preview, err, want)
			}
			if result, err := n.Rollback("", "", nil); err != nil || !strings.Contains(result.Message, "will roll back") {
				t.Errorf("Rollback() = %q, %v", result.Message, err)
			}
		})
	}
}

func TestRollbackPreview_SanitizesSubjects(t *testing.T) {
	subject := "a\x1b[2J\u202e\nWarning: " + strings.Repeat("x", 5000)
	text := control.RollbackPreview{From: state.Origin{Digest: "a", Subject: subject}, Target: state.Origin{Subject: subject}}.String()
	if strings.ContainsAny(text, "\x1b\u202e") || strings.Count(text, "\n") != 3 || len(text) > 1000 {
		t.Errorf("got %q", text)
	}
}
