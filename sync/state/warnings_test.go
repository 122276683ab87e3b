package state

import (
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestWarning_KeepsItsFixApart(t *testing.T) {
	warning := NewWarnings(WarningImages, lifecycle.Advice{Problem: "the pull failed: a; b", Fix: "load the image; then retry"})[0]
	t.Run("a semicolon in the problem does not start the fix", func(t *testing.T) {
		if warning.Problem() != "the pull failed: a; b" || warning.Message != "the pull failed: a; b; load the image; then retry" {
			t.Errorf("warning = %+v with the problem %q", warning, warning.Problem())
		}
	})
	t.Run("it is the same warning as the one that an older release has stored", func(t *testing.T) {
		if stored := (Warning{Kind: warning.Kind, Message: warning.Message}); !warning.IsSame(stored) || stored.Problem() != stored.Message {
			t.Errorf("%+v differs from %+v", warning, stored)
		}
	})
}

func TestWarning_KeepsItsDetailPrivate(t *testing.T) {
	warning := NewWarning(WarningCoordination, lifecycle.Advice{Problem: "commit 1a2b3c (etcd: tune) has failed", Detail: "password: hunter2", Fix: "push a fix"})
	t.Run("the message has all three parts", func(t *testing.T) {
		if want := "commit 1a2b3c (etcd: tune) has failed: password: hunter2; push a fix"; warning.Message != want {
			t.Errorf("message = %q, want %q", warning.Message, want)
		}
	})
	t.Run("a colon in the problem does not end the summary", func(t *testing.T) {
		if want := "commit 1a2b3c (etcd: tune) has failed"; warning.Summary() != want {
			t.Errorf("summary = %q, want %q", warning.Summary(), want)
		}
	})
	t.Run("the detail that an older release has stored stays private", func(t *testing.T) {
		if stored := (Warning{Message: "the pull failed: password: hunter2"}); stored.Summary() != "the pull failed" {
			t.Errorf("summary = %q, want only the problem", stored.Summary())
		}
	})
}
