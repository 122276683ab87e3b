package apiclient

import (
	"context"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"
)

// proxiedCluster is an API server, and a proxy in HTTPS_PROXY that connects every client to it.
type proxiedCluster struct {
	server, proxy  *httptest.Server
	isRefusing     atomic.Bool
	writes, probes atomic.Int32
}

func newProxiedCluster(t *testing.T) *proxiedCluster {
	t.Helper()
	c := &proxiedCluster{}
	c.server = httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			c.writes.Add(1)
			return
		}
		c.probes.Add(1)
	}))
	t.Cleanup(c.server.Close)
	c.proxy = httptest.NewServer(http.HandlerFunc(c.tunnel))
	t.Cleanup(c.proxy.Close)
	for name, value := range map[string]string{"HTTPS_PROXY": c.proxy.URL, "https_proxy": "", "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	return c
}

func (c *proxiedCluster) tunnel(w http.ResponseWriter, r *http.Request) {
	if c.isRefusing.Load() {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	server, err := new(net.Dialer).DialContext(r.Context(), "tcp", c.server.Listener.Addr().String())
	if err != nil {
		return
	}
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go forward(server, client)
	forward(client, server)
}

// connect returns a client whose direct connections go to a listener. Its address is written as 0.0.0.0, because a loopback
// address is exempt from the proxy. The client's timeout outlasts the test. Without a node, it is an operator's.
func (c *proxiedCluster) connect(t *testing.T, node string, direct net.Listener, proxyURL *url.URL) *Client {
	t.Helper()
	config := &rest.Config{Host: "https://" + strings.Replace(direct.Addr().String(), "127.0.0.1", "0.0.0.0", 1)}
	config.ServerName = "example.com"
	config.CAData = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.server.Certificate().Raw})
	if proxyURL != nil {
		config.Proxy = http.ProxyURL(proxyURL)
	}
	endpoints, err := newEndpoints(Access{IsOperator: node == ""}, config, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	client := &Client{Access: Access{Node: node}, endpoints: endpoints}
	t.Cleanup(client.Close)
	return client
}

func sendWrite(ctx context.Context, client *Client) error {
	return client.DoRequest(ctx, http.MethodPost, "/write", "body", nil)
}

func TestClient_BypassesAProxyOnlyForAnAgent(t *testing.T) {
	c := newProxiedCluster(t)
	c.isRefusing.Store(true)
	if err := sendWrite(t.Context(), c.connect(t, "cp-1", c.server.Listener, nil)); err != nil {
		t.Errorf("a node: %v", err)
	}
	for name, client := range map[string]*Client{
		"an operator":    c.connect(t, "", c.server.Listener, nil),
		"proxy-url":      c.connect(t, "cp-1", c.server.Listener, &url.URL{Scheme: "http", Host: c.proxy.Listener.Addr().String()}),
		"no route works": c.connect(t, "cp-1", c.proxy.Listener, nil),
	} {
		if err := sendWrite(t.Context(), client); HasResponded(err) || !strings.Contains(err.Error(), "returned status 403") {
			t.Errorf("%s: got %v, want the proxy's refusal", name, err)
		}
	}
	for _, value := range []string{"", "ftp://%"} {
		t.Setenv("HTTPS_PROXY", value)
		c.probes.Store(0)
		if err := sendWrite(t.Context(), c.connect(t, "cp-1", c.server.Listener, nil)); err != nil || c.probes.Load() != 0 {
			t.Errorf("HTTPS_PROXY=%s: %v after %d probes", value, err, c.probes.Load())
		}
	}
}

func TestClient_FallsBackToTheProxy(t *testing.T) {
	for name, prepare := range map[string]func(*httptest.Server){
		"direct connections hang":        func(*httptest.Server) {},
		"direct connections are refused": (*httptest.Server).Close,
		"another server has the address": (*httptest.Server).Start,
	} {
		t.Run(name, func(t *testing.T) {
			c := newProxiedCluster(t)
			direct := httptest.NewUnstartedServer(http.NotFoundHandler())
			defer direct.Close()
			prepare(direct)
			client := c.connect(t, "cp-1", direct.Listener, nil)
			for range 3 {
				if err := sendWrite(t.Context(), client); err != nil {
					t.Fatal(err)
				}
			}
			if c.writes.Load() != 3 || c.probes.Load() != 1 {
				t.Errorf("got %d writes and %d probes, want 3 and 1", c.writes.Load(), c.probes.Load())
			}
		})
	}
}
