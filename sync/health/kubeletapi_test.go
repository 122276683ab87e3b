package health

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

// authority issues certificates, and keeps them as files in a folder.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t, dir: t.TempDir()}
	a.cert, a.key = a.issue("ca", x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

func (a *authority) file(name string) string { return filepath.Join(a.dir, name+".pem") }

// issue writes a certificate and its key into one file.
func (a *authority) issue(name string, template x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template.SerialNumber, template.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: name}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), cmp.Or(template.NotAfter, time.Now().Add(time.Hour))
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = &template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, parent, key.Public(), signer)
	if err != nil {
		a.t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})...)
	if err := os.WriteFile(a.file(name), text, 0o600); err != nil {
		a.t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return certificate, key
}

func (a *authority) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// podsServer is the kubelet's HTTPS server: it wants a client certificate, and answers what it is told to.
func podsServer(t *testing.T, a *authority, answer http.HandlerFunc) KubeletAPI {
	t.Helper()
	return podsServerNamed(t, a, answer, x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
}

// podsServerNamed is one whose certificate is for certain names.
func podsServerNamed(t *testing.T, a *authority, answer http.HandlerFunc, names x509.Certificate) KubeletAPI {
	t.Helper()
	names.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	a.issue("server", names)
	a.issue("client", x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	certificate, err := tls.LoadX509KeyPair(a.file("server"), a.file("server"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(answer)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: a.pool()}
	server.StartTLS()
	t.Cleanup(server.Close)
	return KubeletAPI{URL: server.URL, ClientCertificate: a.file("client"), ClientKey: a.file("client")}
}

// listOf answers as the kubelet's /pods does.
func listOf(pods ...*corev1.Pod) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		list := corev1.PodList{TypeMeta: metav1.TypeMeta{Kind: "PodList", APIVersion: "v1"}}
		for _, pod := range pods {
			list.Items = append(list.Items, *pod)
		}
		if r.URL.Path == "/pods" {
			json.NewEncoder(w).Encode(list) //nolint:errcheck // the test sees it
		}
	}
}

func refuse(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"kind": "PodList", "apiVersion": "v1"}`, status)
	}
}

func mirrorOf(pod *corev1.Pod) *corev1.Pod {
	mirror := pod.DeepCopy()
	mirror.UID, mirror.Annotations[annotationMirror] = "m", "x"
	return mirror
}

func TestAnOlderKubelet(t *testing.T) {
	t.Parallel()
	pending := podOf("u2", "d2", "2", false)
	pending.Status = corev1.PodStatus{Phase: corev1.PodPending}
	sandbox := []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{labelContainerName: "etcd"}}}
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	for _, c := range []struct {
		name     string
		pods     http.HandlerFunc // nil: no client certificate is configured
		runtime  runtime
		deadline time.Duration
		hangs    bool
		probe    string
		want     string // part of the result; empty: healthy
		evidence evidence
	}{
		{name: "the wanted Pod runs", pods: listOf(podOf("u2", "d2", "2", true)), runtime: runtime{sandboxes: sandbox}, evidence: byKubeletPods},
		{name: "the Pod before it runs", pods: listOf(podOf("u1", "d1", "1", true)), runtime: runtime{sandboxes: sandbox},
			want: "still has an earlier content", evidence: byKubeletPods},
		{name: "the same content of an earlier attempt runs", pods: listOf(podOf("u1", "d2", "1", true)), runtime: runtime{sandboxes: sandbox},
			want: "still has an earlier content", evidence: byKubeletPods},
		{name: "it waits for its predecessor", pods: listOf(pending), want: "is Pending", evidence: byKubeletPods},
		{name: "its predecessor's sandbox is still there", pods: listOf(podOf("u2", "d2", "2", true)),
			runtime: runtime{sandboxes: append(sandbox, sandboxOf("u1", "d1", "1"))}, want: "1 of an earlier one", evidence: byKubeletPods},
		{name: "it has no sandbox", pods: listOf(podOf("u2", "d2", "2", true)), want: "0 sandboxes of its own", evidence: byKubeletPods},
		{name: "the kubelet rejects the file", pods: listOf(), deadline: 6 * time.Second, want: "did not take the manifest", evidence: byKubeletPods},
		{name: "what its API server believes is no evidence", pods: listOf(mirrorOf(podOf("u2", "d2", "2", true))), deadline: 6 * time.Second,
			runtime: runtime{sandboxes: sandbox}, want: "did not take the manifest", evidence: byKubeletPods},
		{name: "403: the runtime has to do", pods: refuse(http.StatusForbidden), runtime: runtime{sandboxes: sandbox, containers: running}, evidence: byRuntime},
		{name: "500: the runtime has to do", pods: refuse(http.StatusInternalServerError), runtime: runtime{sandboxes: sandbox}, want: "not created yet", evidence: byRuntime},
		{name: "it hangs: the runtime has to do", pods: hang, hangs: true, runtime: runtime{sandboxes: sandbox, containers: running}, evidence: byRuntime},
		{name: "another answer is no list of no Pods", pods: func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("{}")) }, //nolint:errcheck // the test sees it
			runtime: runtime{sandboxes: sandbox, containers: running}, evidence: byRuntime},
		{name: "no certificate: the runtime has to do", runtime: runtime{sandboxes: sandbox, containers: running}, evidence: byRuntime},
		{name: "no certificate, and the probe fails", deadline: 8 * time.Second, runtime: runtime{sandboxes: sandbox, containers: running},
			probe: `, "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`, want: "connection refused", evidence: byRuntime},
		{name: "no certificate, and it has not started", deadline: 8 * time.Second, runtime: runtime{sandboxes: sandbox, containers: running},
			probe: `, "startupProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`, want: "startup probe has failed", evidence: byRuntime},
		{name: "no certificate, and an earlier attempt runs", runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "1")}, containers: running},
			want: "an earlier content of it still runs", evidence: byRuntime},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			config := Config{Deadline: max(c.deadline, 2*time.Second), Soak: time.Second / 2, FileCheck: time.Nanosecond}
			if c.want == "" {
				config.Deadline = long
			}
			if c.pods != nil {
				config.KubeletAPI = podsServer(t, newAuthority(t), c.pods)
			}
			n := newTestNode(t, nil, &c.runtime, config)
			if c.hangs {
				n.limits.poll = pollTimeout
			}
			err := n.Wait(t.Context(), Want{Running: wanted(t, c.probe)})
			var unhealthy *UnhealthyError
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &unhealthy) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if n.Evidence() != c.evidence.String() {
				t.Errorf("it rested on %q, not on %q", n.Evidence(), c.evidence)
			}
		})
	}
}

func TestTheKubeletsCertificateIsVerifiedWhereAnAuthorityIsNamed(t *testing.T) {
	a := newAuthority(t)
	api := podsServer(t, a, listOf(podOf("u2", "d2", "2", true)))
	api.CertificateAuthority = newAuthority(t).file("ca") // somebody else's
	var told []string
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api, Alert: func(message string) { told = append(told, message) }})
	for range 2 {
		if _, err := n.kubeletPods(t.Context()); err == nil {
			t.Error("an impostor was believed")
		}
	}
	if len(told) != 1 || !strings.Contains(told[0], "certificate") {
		t.Errorf("told %q", told)
	}
	n.config.KubeletAPI.CertificateAuthority = a.file("ca")
	if pods, err := n.kubeletPods(t.Context()); err != nil || len(pods) != 1 {
		t.Errorf("%d Pods, %v", len(pods), err)
	}
}

// What Go says of such a certificate ends with the time.
func TestAnExpiredCertificateIsToldOnce(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	api := podsServerNamed(t, a, listOf(), x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(-time.Minute)})
	api.CertificateAuthority = a.file("ca")
	var told []string
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api, Alert: func(message string) { told = append(told, message) }})
	for range 2 {
		if _, err := n.kubeletPods(t.Context()); err == nil || !strings.Contains(err.Error(), "expired") {
			t.Errorf("%v", err)
		}
		time.Sleep(1100 * time.Millisecond)
	}
	if len(told) != 1 {
		t.Errorf("told %q", told)
	}
}

func TestAClientCertificateThatIsRotatedIsUsedAtOnce(t *testing.T) {
	a, other := newAuthority(t), newAuthority(t)
	api := podsServer(t, a, listOf())
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api})
	if _, err := n.kubeletPods(t.Context()); err != nil {
		t.Fatal(err)
	}
	other.issue("client", x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err := os.Rename(other.file("client"), a.file("client")); err != nil {
		t.Fatal(err)
	}
	if _, err := n.kubeletPods(t.Context()); err == nil {
		t.Error("the certificate that was read before is still used")
	}
}

func TestAnAnswerThatIsTooLongIsCutOff(t *testing.T) {
	api := podsServer(t, newAuthority(t), func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, maxMessage+1)) //nolint:errcheck // it is cut off
	})
	credentials, err := api.credentials("")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := getPods(t.Context(), credentials, api.URL+"/pods"); err == nil || !strings.Contains(err.Error(), "says more than") {
		t.Errorf("%v", err)
	}
}

func TestWhatTheKubeletAPIMayBe(t *testing.T) {
	for _, c := range []struct {
		name string
		api  KubeletAPI
		want string // empty: it is fine
	}{
		{"nothing", KubeletAPI{}, ""},
		{"the default address", KubeletAPI{ClientCertificate: "c", ClientKey: "k"}, ""},
		{"loopback needs no authority", KubeletAPI{URL: "https://[::1]:10250", ClientCertificate: "c", ClientKey: "k"}, ""},
		{"another host does", KubeletAPI{URL: "https://192.0.2.1:10250", ClientCertificate: "c", ClientKey: "k"}, "certificate authority"},
		{"another host with one", KubeletAPI{URL: "https://192.0.2.1:10250", ClientCertificate: "c", ClientKey: "k", CertificateAuthority: "a"}, ""},
		{"a name that begins like loopback is another host", KubeletAPI{URL: "https://127.0.0.1.example.org:10250", ClientCertificate: "c", ClientKey: "k"}, "certificate authority"},
		{"plain HTTP", KubeletAPI{URL: "http://127.0.0.1:10255", ClientCertificate: "c", ClientKey: "k"}, "not an https:// URL"},
		{"a certificate without a key", KubeletAPI{ClientCertificate: "c"}, "go together"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, err := New(Config{KubeletAPI: c.api, CRI: "unix:///nowhere"})
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if err == nil {
				n.Close() //nolint:errcheck // nothing was asked
			}
		})
	}
}

// What /pods said before it fell silent is not held to be true for longer than a few seconds.
func TestAnOldAnswerIsNoEvidence(t *testing.T) {
	t.Parallel()
	var polls atomic.Int32
	list := listOf(podOf("u2", "d2", "2", true))
	api := podsServer(t, newAuthority(t), func(w http.ResponseWriter, r *http.Request) {
		if polls.Add(1) > 1 {
			<-r.Context().Done()
			return
		}
		list(w, r)
	})
	n := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api})
	watch := &podWatch{changed: make(chan struct{}, 1)}
	n.poll(t.Context(), watch)
	if pods, err := watch.named("kube-system", "etcd-n"); err != nil || len(pods) != 1 {
		t.Fatalf("%d Pods, %v", len(pods), err)
	}
	watch.polled, n.limits.poll = watch.polled.Add(-stale), pollTimeout
	var blind *blindError
	if _, err := watch.named("kube-system", "etcd-n"); !errors.As(err, &blind) {
		t.Errorf("%v", err)
	}
	n.poll(t.Context(), watch)
	if watch.shown() != byRuntime {
		t.Errorf("judged by %q", watch.shown())
	}
}

func TestAPodsAPIThatWasThereIsNotGivenUpForAMoment(t *testing.T) {
	k := &kubelet{}
	n := newTestNode(t, k, &runtime{}, Config{})
	if err := n.Answers(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	n.config.PodsAPI += ".gone" // the socket is away while the kubelet restarts
	n.pods.Close()              //nolint:errcheck // as it would be
	gone, err := dial("unix://" + n.config.PodsAPI)
	if err != nil {
		t.Fatal(err)
	}
	n.pods = gone
	if err := n.Answers(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "Pods API does not answer") {
		t.Errorf("%v: weaker evidence was taken at once", err)
	}
	n.podsAPI.gone = n.podsAPI.gone.Add(-returnTime) // a kubelet that was replaced by an older one
	if err := n.Answers(t.Context(), nil); err != nil {
		t.Error(err)
	}
}

// The stream sends all it has and breaks, so that what it left can be looked at.
func TestAStreamBeginsWithNothingOfWhatWasPolled(t *testing.T) {
	k := &kubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}, events: make(chan *podsv1alpha1.WatchPodsEvent, 1)}
	k.events <- nil
	n := newTestNode(t, k, &runtime{}, Config{})
	old := podOf("u1", "d1", "1", true)
	watch := &podWatch{changed: make(chan struct{}, 1)}
	watch.replace([]*corev1.Pod{old})
	if err := watch.follow(t.Context(), podsv1alpha1.NewPodsClient(n.pods)); status.Code(err) != codes.Unavailable {
		t.Fatal(err)
	}
	pods, err := watch.named("kube-system", "etcd-n")
	if err != nil || len(pods) != 1 || pods[0].UID != "u2" || watch.shown() != byPodsAPI {
		t.Errorf("%d Pods, %v, judged by %q", len(pods), err, watch.shown())
	}
	event := &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_ADDED}
	if event.Pod, err = old.Marshal(); err != nil {
		t.Fatal(err)
	}
	if err := watch.take(event, true); err != nil { // as the next one begins
		t.Fatal(err)
	}
	if _, err := watch.named("kube-system", "etcd-n"); err == nil {
		t.Error("the first of its Pods would be believed to be all")
	}
}

func TestThatAPodHasEndedIsNotConcludedFromAListOfWhatShouldRun(t *testing.T) {
	var replaced atomic.Bool
	before, after := listOf(podOf("u2", "d2", "2", true)), listOf()
	api := podsServer(t, newAuthority(t), func(w http.ResponseWriter, r *http.Request) {
		if replaced.Load() {
			after(w, r)
			return
		}
		before(w, r)
	})
	n := newTestNode(t, nil, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, Config{KubeletAPI: api})
	ended, err := n.Ending(t.Context(), wanted(t, "")[0], func() error { replaced.Store(true); return nil })
	if ended || err != nil || !replaced.Load() {
		t.Errorf("ended %v, %v, written %v", ended, err, replaced.Load())
	}
}

func TestAPollAfterAStreamIsAGap(t *testing.T) {
	watch := &podWatch{changed: make(chan struct{}, 1), synced: true, source: byPodsAPI}
	if watch.replace(nil); !watch.broke() {
		t.Error("what ended meanwhile would be believed to have been seen")
	}
}

// The certificate that a kubelet makes for itself names its host, not an address.
func TestTheKubeletsCertificateMayNameTheNodeAlone(t *testing.T) {
	for name, trusted := range map[string]bool{"n": true, "another": false} {
		a := newAuthority(t)
		api := podsServerNamed(t, a, listOf(podOf("u", "d", "1", true)), x509.Certificate{DNSNames: []string{name}})
		api.CertificateAuthority = a.file("ca")
		pods, err := newTestNode(t, nil, &runtime{}, Config{KubeletAPI: api}).kubeletPods(t.Context())
		if trusted != (len(pods) == 1) || trusted != (err == nil) {
			t.Errorf("%s: %v, %v", name, pods, err)
		}
	}
}
