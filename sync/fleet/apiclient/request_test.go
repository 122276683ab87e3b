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

func TestClient_KeepsTheNameOfADeniedOIDCUser(t *testing.T) {
	const denial = `nodes "cp-1" is forbidden: User "https://login.test/realm#alice" cannot get resource "nodes": `
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprintf(w, `{"message": %q}`, denial+"denied by https://authz.test/hunter2")
	}))
	t.Cleanup(server.Close)
	client := Client{endpoints: []*endpoint{{url: server.URL, http: server.Client()}}}
	err := client.Get(t.Context(), NodePath("cp-1"), nil)
	if err == nil || !strings.Contains(err.Error(), denial+"denied by https://authz.test;") {
		t.Errorf("got %v, want the whole name of the user, and only the host of the webhook", err)
	}
}
