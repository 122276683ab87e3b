//go:build e2e

package singlenode

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	writeInterval = 100 * time.Millisecond
	writeTimeout  = 2 * time.Second
	// steadyWrites is the number of successive writes that show that the API has recovered.
	steadyWrites = 10

	writtenObject = "writes"
)

// apiWriter keeps updating a ConfigMap, on a new connection each time and without retries.
type apiWriter struct {
	client *http.Client
	url    string

	mutex sync.Mutex
	gaps  []writeGap
	// successes counts the writes since the last failure.
	successes int
}

// writeGap is the time between two successful writes, between which others have failed.
type writeGap struct {
	from, to time.Time
	// hasError is false if all those writes have only timed out.
	hasError bool
}

// startWriter starts a client that writes until the end of the test, and waits until it succeeds.
func startWriter(r *rig, address string) *apiWriter {
	certificate, err := node.ClientCertificate(r.n.Kubeconfig)
	if err != nil {
		r.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}
	w := &apiWriter{
		client: &http.Client{Timeout: writeTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}},
		url:    "https://" + address + configMapsPath + "/" + writtenObject,
	}
	var group sync.WaitGroup
	group.Go(func() { w.run(r.Context()) })
	r.Cleanup(group.Wait)
	w.takeGaps(r)
	return w
}

func (w *apiWriter) run(ctx context.Context) {
	gap := writeGap{from: time.Now()}
	hasFailed := false
	for ; ctx.Err() == nil; time.Sleep(writeInterval) {
		err := w.write(ctx)
		w.mutex.Lock()
		if err != nil {
			w.successes = 0
			gap.hasError = gap.hasError || !os.IsTimeout(err)
		} else {
			w.successes++
			gap.to = time.Now()
			if hasFailed {
				w.gaps = append(w.gaps, gap)
			}
			gap = writeGap{from: gap.to}
		}
		w.mutex.Unlock()
		hasFailed = err != nil
	}
}

func (w *apiWriter) write(ctx context.Context) error {
	// The API server does not send an unchanged object to etcd.
	body := fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"time": "%d"}}`, writtenObject, time.Now().UnixNano())
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, w.url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("update %s: %s", w.url, response.Status)
	}
	return nil
}

// takeGaps waits until new writes succeed, and returns the gaps since its last call.
func (w *apiWriter) takeGaps(r *rig) (gaps []writeGap) {
	w.mutex.Lock()
	w.successes = 0
	w.mutex.Unlock()
	r.until(10*time.Minute, "the API accepts writes", func() bool {
		w.mutex.Lock()
		defer w.mutex.Unlock()
		gaps = append(gaps, w.gaps...)
		w.gaps = nil
		return w.successes >= steadyWrites
	})
	return gaps
}
