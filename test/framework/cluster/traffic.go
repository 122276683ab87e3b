package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	pace      = 250 * time.Millisecond // between the beginnings of two requests of a kind
	traffic   = "/api/v1/namespaces/perch-traffic/configmaps"
	forClient = 5 * time.Second // its patience
)

// Traffic is two clients. One writes objects over a connection that it keeps, each under a new name; the other reads the last one that was acknowledged,
// each time over a new connection. A read asks a quorum: an acknowledged write that it does not find is lost.
type Traffic struct {
	Writes, Reads Stream

	cluster *Cluster
	writer  *admin
	reader  *admin
	mutex   sync.Mutex
	acked   map[string]string // what by name
	last    string
	lost    []string
}

func newTraffic(c *Cluster) (*Traffic, error) {
	certificate, err := node.ClientCertificate(c.Kubeconfig)
	if err != nil {
		return nil, err
	}
	kept := patientClient(certificate)
	kept.Timeout = forClient
	fresh := &http.Client{Timeout: forClient, Transport: &http.Transport{DisableKeepAlives: true, ForceAttemptHTTP2: true,
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}}}
	t := &Traffic{cluster: c, writer: &admin{c.URL, kept}, reader: &admin{c.URL, fresh}, acked: map[string]string{}}
	namespace := corev1.Namespace{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}, ObjectMeta: metav1.ObjectMeta{Name: "perch-traffic"}}
	err = t.writer.do(context.Background(), http.MethodPost, "/api/v1/namespaces", namespace, nil)
	if answer := (*statusError)(nil); errors.As(err, &answer) && answer.code == http.StatusConflict {
		err = nil // an earlier observation made it
	}
	return t, err
}

func (t *Traffic) write(ctx context.Context) {
	for ctx.Err() == nil {
		begin := time.Now()
		name := fmt.Sprintf("w-%d", begin.UnixNano())
		object := corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"written": name}}
		err := t.writer.do(ctx, http.MethodPost, traffic, object, nil)
		t.note(ctx, &t.Writes, begin, err)
		if err == nil {
			t.mutex.Lock()
			t.acked[name], t.last = name, name
			t.mutex.Unlock()
		}
		sleep(ctx, pace-time.Since(begin))
	}
}

func (t *Traffic) read(ctx context.Context) {
	for ctx.Err() == nil {
		begin := time.Now()
		t.mutex.Lock()
		name := t.last
		t.mutex.Unlock()
		if name != "" {
			var found corev1.ConfigMap
			err := t.reader.do(ctx, http.MethodGet, traffic+"/"+name, nil, &found)
			if answer := (*statusError)(nil); errors.As(err, &answer) && answer.code == http.StatusNotFound {
				t.lose(name)
			}
			t.note(ctx, &t.Reads, begin, err)
		}
		sleep(ctx, pace-time.Since(begin))
	}
}

func (t *Traffic) note(ctx context.Context, s *Stream, begin time.Time, err error) {
	if ctx.Err() != nil {
		return // we gave up, not the server
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	s.note(begin, err)
}

func (t *Traffic) lose(name string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.lost = append(t.lost, name)
}

// verify reads everything, of a quorum, and compares it with what was acknowledged.
func (t *Traffic) verify(ctx context.Context) error {
	var list corev1.ConfigMapList
	if err := until(ctx, func() error { return t.reader.do(ctx, http.MethodGet, traffic, nil, &list) }); err != nil {
		return err
	}
	found := map[string]string{}
	for _, item := range list.Items {
		found[item.Name] = item.Data["written"]
	}
	for name, written := range t.acked {
		if found[name] != written {
			t.lose(name)
		}
	}
	return nil
}

// Acknowledged is how many writes were.
func (t *Traffic) Acknowledged() int {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return len(t.acked)
}

// Lost are the acknowledged writes that were not found, at once or in the end.
func (t *Traffic) Lost() []string {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.lost
}

func (t *Traffic) String() string {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.Writes.describe("writes", t.cluster) + t.Reads.describe("reads", t.cluster)
}
