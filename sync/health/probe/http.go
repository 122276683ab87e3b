package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// userAgent begins as the kubelet's does: some servers let kube-probe/ in without a login, or keep it out of their logs.
const userAgent = "kube-probe/1.37 perch"

// transport is as the kubelet's (pkg/probe/http): no proxy, and certificates are not verified, since they are for other
// names than a Pod's address.
func transport(protocol *corev1.HTTPProtocol) *http.Transport {
	t := &http.Transport{
		TLSClientConfig:    &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // see above
		ForceAttemptHTTP2:  true,
		DisableKeepAlives:  true,
		DisableCompression: true,
	}
	if protocol != nil && *protocol == corev1.HTTPProtocolHTTP2 { // which is only valid without TLS
		t.Protocols = new(http.Protocols)
		t.Protocols.SetUnencryptedHTTP2(true)
	}
	return t
}

// The bytes of an answer that are read, and that an error repeats.
const (
	mostBody  = 10 << 10
	mostWords = 256
)

func runHTTP(ctx context.Context, spec *corev1.HTTPGetAction, address string, timeout time.Duration) error {
	request, err := httpRequest(ctx, spec, address)
	if err != nil {
		return &unrunError{err}
	}
	client := &http.Client{Timeout: timeout, Transport: transport(spec.Protocol), CheckRedirect: stayOnHost}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // read as far as we want it
	body, err := io.ReadAll(io.LimitReader(response.Body, mostBody))
	if err != nil {
		return err
	}
	if response.StatusCode < http.StatusOK || response.StatusCode >= http.StatusBadRequest {
		words := strings.TrimSpace(string(body[:min(len(body), mostWords)]))
		return fmt.Errorf("%s says %d %s", request.URL, response.StatusCode, words)
	}
	return nil
}

func httpRequest(ctx context.Context, spec *corev1.HTTPGetAction, address string) (*http.Request, error) {
	target, err := url.Parse(spec.Path)
	if err != nil {
		target = &url.URL{Path: spec.Path} // what the kubelet makes of it
	}
	target.Scheme, target.Host = cmp.Or(strings.ToLower(string(spec.Scheme)), "http"), address
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return nil, err
	}
	for _, header := range spec.HTTPHeaders {
		request.Header.Add(header.Name, header.Value)
	}
	if _, given := request.Header["User-Agent"]; !given {
		request.Header.Set("User-Agent", userAgent)
	}
	if _, given := request.Header["Accept"]; !given {
		request.Header.Set("Accept", "*/*")
	} else if request.Header.Get("Accept") == "" {
		request.Header.Del("Accept")
	}
	request.Host = request.Header.Get("Host")
	return request, nil
}

// stayOnHost follows redirects on the same host only. One that leads elsewhere is an answer, and counts as a success.
func stayOnHost(request *http.Request, via []*http.Request) error {
	if request.URL.Hostname() != via[0].URL.Hostname() {
		return http.ErrUseLastResponse
	}
	if len(via) >= 10 {
		return errors.New("stopped after 10 redirects")
	}
	return nil
}
