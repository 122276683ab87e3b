package fleet

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Somebody else resumes the fleet between the read and the write. What counts is how it was when it was paused.
func TestPauseReportsTheMarkThatItReplaces(t *testing.T) {
	c := newCluster(t, "a")
	config, lease := c.agent("a", t.TempDir()).config, leasesPath+"/"+ControlLease
	if _, err := Pause(t.Context(), config, "", rule.OperatorAction{By: "olga", Time: time.Now()}); err != nil {
		t.Fatal(err)
	}
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method != http.MethodPut {
			return false
		}
		c.fault = nil
		c.put(lease, map[string]any{"metadata": map[string]any{"name": ControlLease}})
		respond(http.StatusConflict, "it was changed")(w, r)
		return true
	})
	if before, err := Pause(t.Context(), config, "", rule.OperatorAction{By: "ida", Time: time.Now()}); before != nil || err != nil {
		t.Errorf("it was paused before %v, %v", before, err)
	}
}

// An operator is not to believe that nothing has happened.
func TestAWriteWithoutAnAnswerMayHaveBeenDone(t *testing.T) {
	c := newCluster(t, "a")
	a := c.agent("a", t.TempDir())
	goes(t, a.Acquire(t.Context(), in(cp, c1)))
	seen, err := Inspect(t.Context(), a.config)
	if err != nil {
		t.Fatal(err)
	}
	mark := rule.OperatorAction{By: "olga", Time: time.Now()}
	for _, method := range []string{http.MethodPost, http.MethodPut} {
		c.fails(lost(method))
		_, err := Pause(t.Context(), a.config, "", mark)
		if seen, lookErr := Inspect(t.Context(), a.config); lookErr != nil || seen.Control.Paused == nil || err == nil || !strings.Contains(err.Error(), "may still have been applied") {
			t.Errorf("%s: %+v, %v, %v", method, seen.Control, lookErr, err)
		}
	}
	if _, err := Unlock(t.Context(), a.config, seen.Slots[0], mark); c.holder("cp-0") != "-" || err == nil || !strings.Contains(err.Error(), "may still have been applied") {
		t.Errorf("%s holds the slot: %v", c.holder("cp-0"), err)
	}
	c.fails(func(w http.ResponseWriter, r *http.Request, _ func()) bool {
		if r.Method == http.MethodPut {
			respond(http.StatusForbidden, "you may not")(w, r)
		}
		return r.Method == http.MethodPut
	})
	if _, err := Pause(t.Context(), a.config, "", mark); err == nil || strings.Contains(err.Error(), "may still have been applied") {
		t.Error(err)
	}
}
