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

	"github.com/perch-gitops/perch/internal/sanitize"
)

// userAgent has the same prefix as the kubelet's, because some servers exempt kube-probe/ from authentication or
// logging.
const userAgent = "kube-probe/1.37 perch"

// newTransport returns a transport like the kubelet's (pkg/probe/http). It uses no proxy and does not verify
// certificates, which are usually not issued for the Pod's address.
func newTransport(protocol *corev1.HTTPProtocol) *http.Transport {
	t := &http.Transport{
		TLSClientConfig:    &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // The kubelet does not verify probe targets either.
		ForceAttemptHTTP2:  true,
		DisableKeepAlives:  true,
		DisableCompression: true,
	}
	// The HTTP2 protocol setting is valid only without TLS.
	if protocol != nil && *protocol == corev1.HTTPProtocolHTTP2 {
		t.Protocols = new(http.Protocols)
		t.Protocols.SetUnencryptedHTTP2(true)
	}
	return t
}

const (
	// maxBodyBytes limits how much of a response is read.
	maxBodyBytes = 10 << 10
	// maxQuotedBytes limits how much of a response or command output is kept in a FailureError.
	maxQuotedBytes = 256
)

func runHTTP(ctx context.Context, spec *corev1.HTTPGetAction, address string, timeout time.Duration) error {
	request, err := newHTTPRequest(ctx, spec, address)
	if err != nil {
		return &notRunError{err}
	}
	client := &http.Client{Timeout: timeout, Transport: newTransport(spec.Protocol), CheckRedirect: checkRedirect}
	response, err := client.Do(request)
	// The target of a redirect comes from the server, which may have read it from a Secret.
	if failure, ok := errors.AsType[*url.Error](err); ok && failure.URL != request.URL.String() {
		failure.URL = sanitize.ReduceURLs(failure.URL)
	}
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBodyBytes))
	if err != nil {
		return err
	}
	if response.StatusCode < http.StatusOK || response.StatusCode >= http.StatusBadRequest {
		excerpt := strings.TrimSpace(string(body[:min(len(body), maxQuotedBytes)]))
		return &FailureError{Reason: fmt.Sprintf("%s returned %d", request.URL, response.StatusCode), StatusCode: response.StatusCode, Output: excerpt}
	}
	return nil
}

func newHTTPRequest(ctx context.Context, spec *corev1.HTTPGetAction, address string) (*http.Request, error) {
	target, err := url.Parse(spec.Path)
	if err != nil {
		// Like the kubelet, treat an unparsable value as a literal path.
		target = &url.URL{Path: spec.Path}
	}
	target.Scheme = cmp.Or(strings.ToLower(string(spec.Scheme)), "http")
	target.Host = address
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return nil, err
	}
	for _, header := range spec.HTTPHeaders {
		request.Header.Add(header.Name, header.Value)
	}
	if _, ok := request.Header["User-Agent"]; !ok {
		request.Header.Set("User-Agent", userAgent)
	}
	if _, ok := request.Header["Accept"]; !ok {
		request.Header.Set("Accept", "*/*")
	} else if request.Header.Get("Accept") == "" {
		request.Header.Del("Accept")
	}
	request.Host = request.Header.Get("Host")
	return request, nil
}

// checkRedirect follows redirects only on the same host. A redirect to another host is the final response and counts as
// a success.
func checkRedirect(request *http.Request, via []*http.Request) error {
	if request.URL.Hostname() != via[0].URL.Hostname() {
		return http.ErrUseLastResponse
	}
	if len(via) >= 10 {
		return errors.New("stopped after 10 redirects")
	}
	return nil
}
