//go:build e2e

package singlenode

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// readiness answers the readiness probes of web, each revision under its own path.
type readiness struct {
	port      string
	mutex     sync.Mutex
	unhealthy map[string]bool
}

func newReadiness(t *testing.T) *readiness {
	t.Helper()
	w := &readiness{unhealthy: map[string]bool{}}
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		w.mutex.Lock()
		defer w.mutex.Unlock()
		if w.unhealthy[strings.TrimPrefix(r.URL.Path, "/")] {
			answer.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(server.Close)
	w.port = server.URL[strings.LastIndex(server.URL, ":")+1:]
	return w
}

func (w *readiness) set(note string, unhealthy bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.unhealthy[note] = unhealthy
}

const webFile = "node/web.yaml"

// next is a word that no revision has had.
func (s *steered) next() string { s.serial++; return fmt.Sprintf("w%d", s.serial) }

// web writes a manifest of web. It mounts a folder of its own below one of the node's: see cripple.
func (s *steered) web(note string, replace ...string) {
	s.Helper()
	s.put(webFile, strings.NewReplacer(replace...).Replace(fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: web, namespace: kube-system, annotations: {perch/wave: "10"}}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: perch.test/app:1
    imagePullPolicy: IfNotPresent
    command: [app, "--listen=127.0.0.1:%d", --note=%s]
    readinessProbe: {httpGet: {host: 127.0.0.1, port: %s, path: /%s}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data, subPath: %s}]
  volumes: [{name: data, hostPath: {path: %q, type: DirectoryOrCreate}}]
`, s.port, note, s.health.port, note, note, s.data())))
}

func (s *steered) data() string { return filepath.Join(s.n.Dir, "web-data") }

// cripple keeps the kubelet from starting web of a revision, as if a disk were gone. That may heal, so perch waits until the deadline. cure mends it.
func (s *steered) cripple(note string) {
	s.Helper()
	if err := os.RemoveAll(filepath.Join(s.data(), note)); err != nil {
		s.Fatal(err)
	}
	if err := os.Symlink("/outside", filepath.Join(s.data(), note)); err != nil {
		s.Fatal(err)
	}
}

func (s *steered) cure(note string) {
	s.Helper()
	if err := os.Remove(filepath.Join(s.data(), note)); err != nil {
		s.Fatal(err)
	}
	s.tl.Add("test   %s is cured", note)
}

// asItWas pushes a revision again that the node has run.
func (s *steered) asItWas(was past) string {
	s.Helper()
	s.web(was.note)
	return s.pushed("as it was with " + was.note)
}

// store gives store another content.
func (s *steered) store() {
	s.Helper()
	s.storing++
	s.rewrite("node/store.yaml", "--note", fmt.Sprintf("--note=s%d", s.storing))
}
