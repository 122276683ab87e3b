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
