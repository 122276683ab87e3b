package access_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/access"
)

func TestAccess_ReadsPastedSecrets(t *testing.T) {
	ca := newAuthority(t)
	pasted := file(t, "\uFEFFhunter2 \r\n")
	caFile := file(t, "\uFEFF"+ca.pem)
	t.Run("a token is trimmed", func(t *testing.T) {
		s := ca.serve(t, guarded(basic("x-access-token", "hunter2"), git(t)))
		answers(t, reach(t, access.Config{TokenFile: pasted, CAFile: caFile}, s.URL), s.repository())
	})
	t.Run("a password keeps its space, and the hint names its file", func(t *testing.T) {
		s := ca.serve(t, guarded(basic("ada", "hunter2"), git(t)))
		a := reach(t, access.Config{Username: "ada", PasswordFile: pasted, CAFile: caFile}, s.URL)
		refuses(t, a, s.repository(), http.StatusUnauthorized)
		if hint := a.AuthFailureHint(); !strings.Contains(hint, pasted) {
			t.Errorf("got the hint %q", hint)
		}
	})
}
