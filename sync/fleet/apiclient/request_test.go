package apiclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClient_OmitsThePathOfAURLInAnError(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = fmt.Fprintf(w, `{"message": %q}`, `Post "https://authz.test/`+strings.Repeat("hunter2", 99)+`": EOF`)
	}))
	t.Cleanup(server.Close)
	client := Client{endpoints: []*endpoint{{url: server.URL, http: server.Client()}}}
	err := client.Get(t.Context(), NodePath("cp-1"), nil)
	if err == nil || !strings.HasSuffix(err.Error(), `Post "https://authz.test": EOF`) {
		t.Errorf("got %v, want only the scheme and the host", err)
	}
}
