package probe

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
)

func TestRunHTTP_OmitsThePathOfARedirect(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+r.Host+"/hunter2", http.StatusFound)
	}))
	t.Cleanup(server.Close)
	spec := &corev1.Probe{TimeoutSeconds: 60, ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/healthz"}}}
	err := RunAt(t.Context(), spec, server.Listener.Addr().String())
	if err == nil || !strings.Contains(err.Error(), server.URL+`": stopped after`) {
		t.Errorf("got %v, want only the scheme and the host", err)
	}
}

func TestRunGRPC_OmitsThePathOfAQuotedURL(t *testing.T) {
	service := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		return status.Error(codes.Internal, "failed to reach https://vault.test/hunter2")
	}))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go service.Serve(listener) //nolint:errcheck // The probe fails in another way if nothing serves.
	t.Cleanup(service.Stop)
	spec := &corev1.Probe{TimeoutSeconds: 60, ProbeHandler: corev1.ProbeHandler{GRPC: &corev1.GRPCAction{}}}
	if err := RunAt(t.Context(), spec, listener.Addr().String()); err == nil || !strings.HasSuffix(err.Error(), "reach https://vault.test") {
		t.Errorf("got %v, want only the scheme and the host", err)
	}
}
