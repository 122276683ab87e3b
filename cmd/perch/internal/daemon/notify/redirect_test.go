package notify

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSendEvent_OmitsThePathOfAMalformedRedirect(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "https://"+r.Host+r.URL.Path+"%zz")
		w.WriteHeader(http.StatusFound)
	}))
	t.Cleanup(receiver.Close)
	err := Config{URL: receiver.URL + "/hunter2"}.sendEvent(t.Context(), Options{}, Event{}).err
	if err == nil || !strings.Contains(err.Error(), "Location") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want the cause without the path", err)
	}
}
