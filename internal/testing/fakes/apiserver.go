package fakes

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
)

// APIServers responds to readiness probes for the API servers of a fleet. The node with index i has the address 192.0.2.i+1, like its etcd member.
type APIServers struct {
	Kubelets []*Kubelet
	// File is the name of the API server's manifest.
	File string
	// Local is the index of the node that sends the probes.
	Local int
}

// RoundTrip implements http.RoundTripper.
func (s APIServers) RoundTrip(request *http.Request) (*http.Response, error) {
	number := s.Local + 1
	if host := request.URL.Hostname(); host != "127.0.0.1" {
		if _, err := fmt.Sscanf(host, "192.0.2.%d", &number); err != nil {
			return nil, err
		}
	}
	kubelet := s.Kubelets[number-1]
	if err := kubelet.CheckServing(s.File); err != nil && !errors.Is(err, errBroken) {
		return nil, syscall.ECONNREFUSED
	}
	status := http.StatusOK
	if kubelet.CheckHealth(s.File) != nil {
		status = http.StatusInternalServerError
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(""))}, nil
}
