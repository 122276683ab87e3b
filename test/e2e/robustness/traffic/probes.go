package traffic

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/testbed"
)

const (
	probeInterval = 750 * time.Millisecond
	probeTimeout  = 2 * time.Second
	// localProbeInterval is enough to measure outages of minutes.
	localProbeInterval = 5 * time.Second
)

// probe is a request that a working service answers.
type probe struct {
	service           Service
	client            *http.Client
	method, url, body string
	interval          time.Duration
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// newClient returns a client that keeps its connection until a request fails. A nil dial connects from outside the machines.
func newClient(certificate tls.Certificate, dial dialFunc, timeout time.Duration) *http.Client {
	return &http.Client{Timeout: timeout, Transport: &http.Transport{
		DialContext:     dial,
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}, // The servers are the test's.
	}}
}

func (r *Recorder) newProbes() (probes []probe, err error) {
	for _, m := range r.bed.FindMachines(testbed.Etcd) {
		pair := m.Host.Path("/etc/kubernetes/pki/etcd/healthcheck-client")
		certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
		if err != nil {
			return nil, err
		}
		probes = append(probes, probe{
			service: Service{m.Name, Member}, client: newClient(certificate, m.Host.Dial, probeTimeout), interval: probeInterval,
			method: http.MethodPost, url: "https://" + m.IP + ":2379/v3/kv/range", body: `{"key": "cGVyY2g="}`,
		})
	}
	for _, m := range r.bed.FindMachines(testbed.APIServer) {
		remote := probe{
			service: Service{m.Name, APIServer}, client: newClient(r.admin, nil, probeTimeout), interval: probeInterval,
			method: http.MethodGet, url: "https://" + m.IP + ":6443/readyz",
		}
		local := remote
		local.service.Kind = LocalAPIServer
		local.client = newClient(r.admin, m.Host.Dial, probeTimeout)
		local.interval = localProbeInterval
		probes = append(probes, remote, local)
	}
	return probes, nil
}

func (r *Recorder) runProbe(ctx context.Context, p probe) {
	defer p.client.CloseIdleConnections()
	for {
		r.recordResponse(ctx, p.service, send(ctx, p.client, p.method, p.url, p.body, nil))
		if !wait.Sleep(ctx, p.interval) {
			return
		}
	}
}

// send returns an error unless the response is a success. It decodes the body into result, unless that is nil.
func send(ctx context.Context, client *http.Client, method, url, body string, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s: %.200s", response.Status, dropPassedChecks(string(content)))
	case result == nil:
		return nil
	}
	return json.Unmarshal(content, result)
}

// dropPassedChecks shortens a response of /readyz.
func dropPassedChecks(body string) string {
	var rest strings.Builder
	for line := range strings.Lines(body) {
		if !strings.HasPrefix(line, "[+]") {
			rest.WriteString(line)
		}
	}
	return rest.String()
}
