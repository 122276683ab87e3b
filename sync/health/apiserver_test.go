package health

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

// apiServerWith is an API server without a label, behind a sidecar. The rest is of its container.
func apiServerWith(t *testing.T, rest string) render.Manifests {
	t.Helper()
	m, err := render.Parse("x.yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\n"+`metadata: {name: x, namespace: kube-system}
spec: {hostNetwork: true, containers: [{name: proxy, image: p, command: [proxy, --secure-port=1]}, {name: x, image: i, %s}]}`, rest))
	if err != nil {
		t.Fatal(err)
	}
	return render.Manifests{m}
}

func TestTheAPIServerIsFoundHoweverItIsToldWhereToListen(t *testing.T) {
	for rest, want := range map[string]string{
		`command: [kube-apiserver], args: [--secure-port, "8443"]`:                                                                "https://127.0.0.1:8443",
		`command: [/bin/sh, -c, exec /usr/local/bin/kube-apiserver --secure-port=8443]`:                                           "https://127.0.0.1:8443",
		`command: [kube-apiserver, --secure-port=$(PORT)], env: [{name: PORT, value: "8443"}]`:                                    "https://127.0.0.1:8443",
		`command: [kube-apiserver, --bind-address=$(IP)], env: [{name: IP, value: 192.0.2.1}]`:                                    "https://192.0.2.1:6443",
		`command: [kube-apiserver, --secure-port=$(PORT)], env: [{name: PORT, valueFrom: {secretKeyRef: {name: a, key: b}}}]`:     "",
		`command: [kube-apiserver, --bind-address=$(IP)], env: [{name: IP, valueFrom: {fieldRef: {fieldPath: "metadata.name"}}}]`: "",
		`command: [sh, -c, exec kube-apiserver $FLAGS]`:                                                                           "",
		`command: [sh, -c, "exec kube-apiserver --secure-port=8443 $FLAGS"]`:                                                      "https://127.0.0.1:8443",
		`command: [hyperkube, apiserver, --secure-port=1, --secure-port=8443]`:                                                    "https://127.0.0.1:8443",
	} {
		if got, _ := LocateAPIServer(apiServerWith(t, rest)); got != want {
			t.Errorf("%s: got %q, want %q", rest, got, want)
		}
	}
}

func TestTheAPIServerIsFoundAtTheNodesOwnAddress(t *testing.T) {
	listener, err := net.Listen("tcp", net.JoinHostPort(ownAddress(t), "0"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // of a test
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	for _, field := range []string{"status.hostIP", "status.podIP"} {
		set := apiServerWith(t, "command: [kube-apiserver, --bind-address=$(IP), --secure-port="+port+"], env: [{name: IP, valueFrom: {fieldRef: {fieldPath: "+field+"}}}]")
		if got, want := newNode(Config{}).apiServerURL(set), "https://"+listener.Addr().String(); got != want {
			t.Errorf("%s: got %q, want %q", field, got, want)
		}
	}
}

func ownAddress(t *testing.T) string {
	t.Helper()
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		if ip, is := address.(*net.IPNet); is && ip.IP.IsGlobalUnicast() {
			return ip.IP.String()
		}
	}
	t.Skip("this machine has no address but loopback")
	return ""
}

// What is not known is not held against a revision: it is said, once.
func TestAnAPIServerThatNobodyCanFindIsNotHeldAgainstARevision(t *testing.T) {
	var told []string
	n := newTestNode(t, nil, &runtime{}, Config{Alert: func(message string) { told = append(told, message) }})
	set := apiServerWith(t, "command: [sh, -c, exec kube-apiserver $FLAGS]")
	for range 2 {
		if err := n.checkAPIServer(t.Context(), DesiredState{Running: set}); err != nil {
			t.Error(err)
		}
	}
	if len(told) != 1 || !strings.Contains(told[0], `container "x" of Pod kube-system/x: it takes flags from $(FLAGS)`) || !strings.Contains(told[0], "set health.apiServer") {
		t.Errorf("told %q", told)
	}
}

func TestNode_APIServerVersion(t *testing.T) {
	for name, tt := range map[string]struct {
		status     int
		body, want string
	}{
		"it reports its version":        {http.StatusOK, `{"major": "1", "minor": "37", "gitVersion": "v1.37.2"}`, "v1.37.2"},
		"it rejects anonymous requests": {http.StatusUnauthorized, `{"kind": "Status"}`, ""},
		"the response is not JSON":      {http.StatusOK, "ok", ""},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/version" {
					t.Errorf("request for %s", r.URL.Path)
				}
				w.WriteHeader(tt.status)
				fmt.Fprint(w, tt.body) //nolint:errcheck // The client reports a failure.
			}))
			defer server.Close()
			_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
			set := apiServerWith(t, "command: [kube-apiserver, --secure-port="+port+"]")
			got, err := newNode(Config{}).APIServerVersion(t.Context(), set[0])
			if got != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			}
		})
	}
}
