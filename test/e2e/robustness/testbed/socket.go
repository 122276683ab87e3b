package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"
)

// requestSyncs tells the agents of a push, as a webhook would. One that a fault keeps from hearing of it polls later.
func (b *Testbed) requestSyncs(ctx context.Context) {
	for _, m := range b.Machines {
		requestCtx, cancel := context.WithTimeout(ctx, time.Second)
		_ = m.callAgent(requestCtx, http.MethodPost, "/v1/sync", &struct{}{})
		cancel()
	}
}

// callAgent sends a request without a body to the agent's socket.
func (m *Machine) callAgent(ctx context.Context, method, path string, result any) error {
	client := &http.Client{Timeout: statusTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", m.Host.MemoryPath("/run/perch/perch.sock"))
		},
	}}
	request, err := http.NewRequestWithContext(ctx, method, "http://perch"+path, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("the agent responds with %s", response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}
