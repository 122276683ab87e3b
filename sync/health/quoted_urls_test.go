package health

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const failedWebhookCall = `Post "https://hooks.test/hunter2": EOF`

func TestCheckWaitingState_OmitsThePathOfAURLFromAHook(t *testing.T) {
	for reason, want := range map[string]string{"PostStartHookError": `Post "https://hooks.test": EOF`, "ErrImagePull": failedWebhookCall} {
		err := checkWaitingState("etcd", waitingPod(reason, failedWebhookCall).Status.ContainerStatuses[0])
		if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", reason, err, want)
		}
	}
}

func TestCheckAPIServerReady_OmitsThePathOfAQuotedURL(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, failedWebhookCall, http.StatusInternalServerError)
	}))
	t.Cleanup(server.Close)
	if err := checkAPIServerReady(t.Context(), server.URL); err == nil || !strings.HasSuffix(err.Error(), `Post "https://hooks.test": EOF`) {
		t.Errorf("got %v, want only the scheme and the host", err)
	}
}
