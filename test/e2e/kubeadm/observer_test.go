//go:build e2ekubeadm

package kubeadm

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	observeInterval = 250 * time.Millisecond
	secretsPath     = "/api/v1/namespaces/default/secrets"
	// canaryName is the Secret that exists, encrypted, before an observer starts.
	canaryName = "canary"
	// secretValue is the content of all Secrets that the tests write.
	secretValue = "hunter2"
)

// observer watches one node's own API server in two independent ways. It inspects the flags of every API server process on
// the node, and it continuously reads and writes Secrets at the node's own address.
type observer struct {
	node   *node.Node
	client *http.Client
	cancel context.CancelFunc
	loops  sync.WaitGroup

	// Only the process loop uses these fields until the observer stops.
	namespace string
	processes map[string][]string // The command lines, by process ID.
	logs      []*os.File          // The logs stay open because the kubelet deletes those of a replaced Pod.

	// Only the request loop uses these fields until the observer stops.
	requests   int
	unreadable []string
	auditIDs   map[string]string // The audit IDs of the created Secrets, by name.
}

// observation lists the evidence of an API server without encryption or audit.
type observation struct {
	// processes counts all API server processes, and writes counts the Secrets that they created.
	processes, writes int

	missingFlags []string
	unreadable   []string
	plaintext    []string
	unaudited    []string
}

// observe starts an observer for a node, with the credentials of u. The node need not have joined yet.
func (u *upgraded) observe(n *node.Node) *observer {
	u.Helper()
	certificate, err := node.ClientCertificate(u.n.Kubeconfig)
	u.must(err)
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM([]byte(u.readFile(filepath.Join(u.n.PKI, "ca.crt"))))
	// Every request opens a connection, so that it reaches the process that is listening at that time.
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: authorities, MinVersion: tls.VersionTLS13},
	}
	o := &observer{
		node:      n,
		client:    &http.Client{Transport: transport, Timeout: 5 * time.Second},
		processes: map[string][]string{},
		auditIDs:  map[string]string{},
	}
	o.namespace, err = n.Namespace()
	u.must(err)
	var ctx context.Context
	ctx, o.cancel = context.WithCancel(u.Context())
	for _, step := range []func(){o.inspectProcesses, func() { o.exerciseSecrets(u.Context()) }} {
		o.loops.Go(func() {
			for step(); ; step() {
				select {
				case <-ctx.Done():
					return
				case <-time.After(observeInterval):
				}
			}
		})
	}
	u.Cleanup(func() {
		o.loops.Wait()
		for _, log := range o.logs {
			log.Close() //nolint:errcheck // The file is only read.
		}
	})
	return o
}

// inspectProcesses records the API server processes in the node's network namespace, and opens their logs.
func (o *observer) inspectProcesses() {
	names, _ := filepath.Glob("/proc/[0-9]*/comm") //nolint:errcheck // The pattern is valid.
	for _, name := range names {
		if program, err := os.ReadFile(filepath.Clean(name)); err != nil || string(program) != "kube-apiserver\n" {
			continue
		}
		dir := filepath.Dir(name)
		namespace, _ := os.Readlink(filepath.Join(dir, "ns", "net")) //nolint:errcheck // The process has exited.
		command, _ := os.ReadFile(filepath.Join(dir, "cmdline"))     //nolint:errcheck // The process has exited.
		if namespace == o.namespace && len(command) > 0 {
			o.processes[filepath.Base(dir)] = strings.Split(string(command), "\x00")
		}
	}
	paths, _ := filepath.Glob(filepath.Join(o.node.Dir, "pods-logs", "*", "kube-apiserver", "*.log")) //nolint:errcheck // The pattern is valid.
	for _, path := range paths {
		info, err := os.Stat(path)
		isOpen := func(log *os.File) bool {
			opened, err := log.Stat()
			return err == nil && os.SameFile(opened, info)
		}
		if err != nil || slices.ContainsFunc(o.logs, isOpen) {
			continue
		}
		if log, err := os.Open(filepath.Clean(path)); err == nil {
			o.logs = append(o.logs, log)
		}
	}
}

// exerciseSecrets reads the canary and creates a Secret. It reports whether the API server responded to both conclusively.
// Other failures are expected while the API server or etcd restarts.
func (o *observer) exerciseSecrets(ctx context.Context) bool {
	status, _, body := o.request(ctx, http.MethodGet, secretsPath+"/"+canaryName, "")
	isRead := status == http.StatusOK && strings.Contains(body, base64.StdEncoding.EncodeToString([]byte(secretValue)))
	// The message is from k8s.io/apiserver/pkg/storage/value/encrypt/identity.
	isUnreadable := strings.Contains(body, "identity transformer tried to read encrypted data")
	if isUnreadable {
		o.unreadable = append(o.unreadable, body)
	}
	o.requests++
	name := fmt.Sprintf("observed-%s-%d-%d", o.node.Name, time.Now().Unix(), o.requests)
	status, header, _ := o.request(ctx, http.MethodPost, secretsPath, fmt.Sprintf(`{"metadata": {"name": %q}, "stringData": {"password": %q}}`, name, secretValue))
	if status != http.StatusCreated {
		return false
	}
	o.auditIDs[name] = header.Get("Audit-Id")
	return isRead || isUnreadable
}

// request returns the status 0 if there is no response.
func (o *observer) request(ctx context.Context, method, path, body string) (int, http.Header, string) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+o.node.IP+":6443"+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, ""
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := o.client.Do(request)
	if err != nil {
		return 0, nil, ""
	}
	defer response.Body.Close()          //nolint:errcheck // The body is only read.
	text, _ := io.ReadAll(response.Body) //nolint:errcheck // A partial body is evaluated as it is.
	return response.StatusCode, response.Header, string(text)
}

// stop ends the observation once the API server has served a last round of requests, and evaluates it. It reads the stored
// Secrets from the etcd member of u.
func (o *observer) stop(u *upgraded) observation {
	u.Helper()
	o.cancel()
	o.loops.Wait()
	u.until(2*time.Minute, "the API server of "+o.node.Name+" serves Secrets", func() error {
		if !o.exerciseSecrets(u.Context()) {
			return fmt.Errorf("%d requests created %d Secrets", o.requests, len(o.auditIDs))
		}
		return nil
	})
	o.inspectProcesses()
	result := observation{processes: len(o.processes), writes: len(o.auditIDs), unreadable: o.unreadable}
	for pid, command := range o.processes {
		for _, flag := range []string{"--encryption-provider-config=", "--audit-policy-file="} {
			if !slices.ContainsFunc(command, func(argument string) bool { return strings.HasPrefix(argument, flag) }) {
				result.missingFlags = append(result.missingFlags, "process "+pid+" lacks "+flag)
			}
		}
	}
	for name := range o.auditIDs {
		stored, err := u.n.EtcdGet(u.Context(), "/registry/secrets/default/"+name)
		u.must(err)
		if !bytes.HasPrefix(stored, []byte("k8s:enc:")) || bytes.Contains(stored, []byte(secretValue)) {
			result.plaintext = append(result.plaintext, name)
		}
	}
	result.unaudited = o.findUnaudited(u)
	u.tl.Add("test    observed on %s: %s", o.node.Name, result)
	return result
}

// findUnaudited returns the Secrets whose creation is missing from the audit log. An event is written after the response,
// so the last ones may still be on their way.
func (o *observer) findUnaudited(u *upgraded) []string {
	u.Helper()
	missing := slices.Sorted(maps.Keys(o.auditIDs))
	for deadline := time.Now().Add(10 * time.Second); len(missing) > 0 && time.Now().Before(deadline); time.Sleep(time.Second) {
		logs := o.readLogs(u)
		missing = slices.DeleteFunc(missing, func(name string) bool { return strings.Contains(logs, `"auditID":"`+o.auditIDs[name]+`"`) })
	}
	return missing
}

// readLogs returns the output of all API servers that the stopped observer has seen.
func (o *observer) readLogs(u *upgraded) string {
	u.Helper()
	var logs strings.Builder
	for _, log := range o.logs {
		_, err := io.Copy(&logs, io.NewSectionReader(log, 0, math.MaxInt64))
		u.must(err)
	}
	return logs.String()
}

func (r observation) String() string {
	return fmt.Sprintf("%d processes, %d missing flags, %d failed reads, %d writes (%d in plaintext, %d without an audit event)",
		r.processes, len(r.missingFlags), len(r.unreadable), r.writes, len(r.plaintext), len(r.unaudited))
}

// assertProtected stops an observer, and fails the test if an API server ran without encryption or audit. It also fails if
// the observer has missed any of the expected processes.
func (u *upgraded) assertProtected(o *observer, minProcesses int) {
	u.Helper()
	result := o.stop(u)
	evidence := slices.Concat(result.missingFlags, result.unreadable, result.plaintext, result.unaudited)
	if len(evidence) > 0 {
		u.Errorf("the API server of %s ran without encryption or audit: %s; for example: %s", o.node.Name, result, evidence[0])
	}
	if result.processes < minProcesses {
		u.Errorf("observed %s on %s, want at least %d processes", result, o.node.Name, minProcesses)
	}
}
