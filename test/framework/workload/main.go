// Command workload is the program of the Pods that use a test cluster.
//
// Usage:
//
//	workload webhook CERTIFICATE KEY   admits every request on port 8443
//	workload client URL                requests the URL four times a second, and logs "ok" or "failed: ERROR" for each
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	requestInterval = 250 * time.Millisecond
	requestTimeout  = 10 * time.Second
)

func main() {
	// The kernel ignores an unhandled SIGTERM for process 1 of a container.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	context.AfterFunc(ctx, func() {
		stop()
		os.Exit(0)
	})
	switch args := os.Args[1:]; {
	case len(args) == 3 && args[0] == "webhook":
		server := &http.Server{Addr: ":8443", Handler: http.HandlerFunc(admit), ReadHeaderTimeout: requestTimeout}
		log.Fatal(server.ListenAndServeTLS(args[1], args[2]))
	case len(args) == 2 && args[0] == "client":
		runClient(args[1])
	default:
		log.Fatal("usage: workload webhook CERTIFICATE KEY | workload client URL")
	}
}

// admit answers an AdmissionReview.
func admit(w http.ResponseWriter, r *http.Request) {
	var review struct{ Request struct{ UID string } }
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		http.Error(w, "the request is no AdmissionReview", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode(map[string]any{
		"apiVersion": "admission.k8s.io/v1",
		"kind":       "AdmissionReview",
		"response":   map[string]any{"uid": review.Request.UID, "allowed": true},
	})
	if err != nil {
		log.Print(err)
	}
}

// runClient opens a new connection for each request, so that each one resolves the name again.
func runClient(url string) {
	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for range time.Tick(requestInterval) {
		if err := get(client, url); err != nil {
			fmt.Println("failed:", err)
		} else {
			fmt.Println("ok")
		}
	}
}

func get(client *http.Client, url string) error {
	response, err := client.Get(url) //nolint:gosec // The test chooses the URL.
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // Only the status is used.
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", url, response.Status)
	}
	return nil
}
