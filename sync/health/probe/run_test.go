package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func answer(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/slow":
		<-r.Context().Done()
	case "/away":
		http.Redirect(w, r, "http://192.0.2.1/", http.StatusFound)
	case "/back":
		http.Redirect(w, r, "/unhealthy", http.StatusFound)
	case "/loop":
		http.Redirect(w, r, "/loop", http.StatusFound)
	case "/headers":
		if r.Host != "name" || r.Header.Get("X-A") != "1" || r.Header.Get("Accept") != "*/*" || !strings.HasPrefix(r.UserAgent(), "kube-probe/") {
			http.Error(w, "unexpected headers", http.StatusBadRequest)
		}
	case "/bare":
		if accept, given := r.Header["Accept"]; given {
			http.Error(w, fmt.Sprintf("Accept: %q", accept), http.StatusBadRequest)
		}
	case "/query":
		if r.URL.RawQuery != "verbose=1" {
			http.Error(w, "no query", http.StatusBadRequest)
		}
	case "/unhealthy":
		http.Error(w, "etcd failed", http.StatusInternalServerError)
	}
}

func portOf(t *testing.T, address string) int {
	t.Helper()
	_, digits, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(digits)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// servers start an HTTP, an HTTPS and a gRPC server with two services, and return their ports.
func servers(t *testing.T) (plain, secure, rpc int) {
	t.Helper()
	ports := []int{}
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		server := start(http.HandlerFunc(answer))
		t.Cleanup(server.Close)
		address, err := url.Parse(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, portOf(t, address.Host))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, states := grpc.NewServer(), health.NewServer()
	states.SetServingStatus("unhealthy", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	states.SetServingStatus("well", grpc_health_v1.HealthCheckResponse_SERVING)
	grpc_health_v1.RegisterHealthServer(server, states)
	go server.Serve(listener) //nolint:errcheck // ended by Stop
	t.Cleanup(server.Stop)
	return ports[0], ports[1], portOf(t, listener.Addr().String())
}

func TestEveryKindOfProbe(t *testing.T) {
	plain, secure, rpc := servers(t)
	httpGet := func(path string, change func(*corev1.HTTPGetAction)) corev1.ProbeHandler {
		get := &corev1.HTTPGetAction{Path: path, Port: intstr.FromInt(plain)}
		if change != nil {
			change(get)
		}
		return corev1.ProbeHandler{HTTPGet: get}
	}
	tcp := func(host string, port intstr.IntOrString) corev1.ProbeHandler {
		return corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Host: host, Port: port}}
	}
	service := func(name string, port int) corev1.ProbeHandler {
		return corev1.ProbeHandler{GRPC: &corev1.GRPCAction{Service: &name, Port: int32(port)}}
	}
	for _, c := range []struct {
		name    string
		handler corev1.ProbeHandler
		want    string // part of the failure; empty: success
		unrun   bool
		output  string
	}{
		{name: "httpGet: 200", handler: httpGet("/", nil)},
		{name: "httpGet: no path", handler: httpGet("", nil)},
		{name: "httpGet: 500, with what it says", handler: httpGet("/unhealthy", nil), want: "returned 500", output: "etcd failed"},
		{name: "httpGet: a query", handler: httpGet("/query?verbose=1", nil)},
		{name: "httpGet: too slow", handler: httpGet("/slow", nil), want: "Timeout"},
		{name: "httpGet: headers, and the host among them", handler: httpGet("/headers", func(g *corev1.HTTPGetAction) {
			g.HTTPHeaders = []corev1.HTTPHeader{{Name: "Host", Value: "name"}, {Name: "X-A", Value: "1"}}
		})},
		{name: "httpGet: a header that is empty is left out", handler: httpGet("/bare", func(g *corev1.HTTPGetAction) { g.HTTPHeaders = []corev1.HTTPHeader{{Name: "accept"}} })},
		{name: "httpGet: a redirect to another host is an answer", handler: httpGet("/away", nil)},
		{name: "httpGet: a redirect on the same host is followed", handler: httpGet("/back", nil), want: "returned 500"},
		{name: "httpGet: but not for ever", handler: httpGet("/loop", nil), want: "stopped after 10 redirects"},
		{name: "httpGet: https, whatever the certificate", handler: httpGet("/", func(g *corev1.HTTPGetAction) {
			g.Scheme, g.Port = corev1.URISchemeHTTPS, intstr.FromInt(secure)
		})},
		{name: "httpGet: http is not https", handler: httpGet("/", func(g *corev1.HTTPGetAction) { g.Port = intstr.FromInt(secure) }), want: "returned 400"},
		{name: "httpGet: a named port", handler: httpGet("/", func(g *corev1.HTTPGetAction) { g.Port = intstr.FromString("web") })},
		{name: "httpGet: a name that no port has", handler: httpGet("/", func(g *corev1.HTTPGetAction) { g.Port = intstr.FromString("nope") }), want: `no port "nope"`, unrun: true},
		{name: "httpGet: another host", handler: httpGet("/", func(g *corev1.HTTPGetAction) { g.Host = "127.0.0.2" }), want: "refused"},
		{name: "tcpSocket: somebody listens", handler: tcp("", intstr.FromInt(plain))},
		{name: "tcpSocket: by the port's name", handler: tcp("", intstr.FromString("web"))},
		{name: "tcpSocket: nobody listens", handler: tcp("", intstr.FromInt(1)), want: "refused"},
		{name: "tcpSocket: another host", handler: tcp("127.0.0.2", intstr.FromInt(plain)), want: "refused"},
		{name: "grpc: the server serves", handler: corev1.ProbeHandler{GRPC: &corev1.GRPCAction{Port: int32(rpc)}}},
		{name: "grpc: a service serves", handler: service("well", rpc)},
		{name: "grpc: a service does not", handler: service("unhealthy", rpc), want: "returned NOT_SERVING"},
		{name: "grpc: no such service", handler: service("nope", rpc), want: "unknown service"},
		{name: "grpc: nobody listens", handler: service("", 1), want: "refused"},
		{name: "no kind at all", want: "unsupported probe type", unrun: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			target := Target{Address: func(context.Context) (string, error) { return "127.0.0.1", nil },
				Container: &corev1.Container{Ports: []corev1.ContainerPort{{Name: "web", ContainerPort: int32(plain)}}}}
			patience := int32(300) // more than a busy machine needs
			if strings.HasSuffix(c.name, "too slow") {
				patience = 1
			}
			err := runProbe(t.Context(), target, &corev1.Probe{ProbeHandler: c.handler, TimeoutSeconds: patience})
			if failure, ok := errors.AsType[*FailureError](err); c.output != "" && (!ok || failure.Output != c.output) {
				t.Errorf("got %#v, want the output %q", err, c.output)
			}
			var unrun *notRunError
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || errors.As(err, &unrun) != c.unrun {
				t.Errorf("got %v (unrun %v), want %q", err, errors.As(err, &unrun), c.want)
			}
		})
	}
}

// Kubernetes 1.37 lets a probe name its protocol. Such a server may speak no other.
func TestAProbeSpeaksTheProtocolThatItNames(t *testing.T) {
	cleartext := httptest.NewUnstartedServer(http.HandlerFunc(answer))
	cleartext.Config.Protocols = new(http.Protocols)
	cleartext.Config.Protocols.SetUnencryptedHTTP2(true)
	cleartext.Start()
	defer cleartext.Close()
	rpc := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(rpc, health.NewServer())
	secure := httptest.NewUnstartedServer(rpc)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()

	httpGet := func(protocol corev1.HTTPProtocol) corev1.ProbeHandler {
		return corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: intstr.FromInt(portOf(t, cleartext.Listener.Addr().String())), Protocol: &protocol}}
	}
	service := func(mode corev1.GRPCProbeMode) corev1.ProbeHandler {
		return corev1.ProbeHandler{GRPC: &corev1.GRPCAction{Port: int32(portOf(t, secure.Listener.Addr().String())), Mode: &mode}}
	}
	target := Target{Address: func(context.Context) (string, error) { return "127.0.0.1", nil }, Container: &corev1.Container{}}
	for name, c := range map[string]struct {
		handler corev1.ProbeHandler
		passes  bool
	}{
		"HTTP2":     {httpGet(corev1.HTTPProtocolHTTP2), true},
		"HTTP1":     {httpGet(corev1.HTTPProtocolHTTP1), false},
		"TLS":       {service(corev1.GRPCProbeModeTLS), true},
		"Plaintext": {service(corev1.GRPCProbeModePlaintext), false},
	} {
		if err := runProbe(t.Context(), target, &corev1.Probe{ProbeHandler: c.handler, TimeoutSeconds: 300}); (err == nil) != c.passes {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAPodWithoutAnAddressIsNotBlamed(t *testing.T) {
	target := Target{Container: &corev1.Container{}, Address: func(context.Context) (string, error) { return "", errors.New("the runtime hangs") }}
	err := runProbe(t.Context(), target, &corev1.Probe{ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt(1)}}})
	var unrun *notRunError
	if !errors.As(err, &unrun) {
		t.Errorf("%v", err)
	}
}
