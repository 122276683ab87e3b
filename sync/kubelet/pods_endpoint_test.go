package kubelet

import (
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
)

// podsServer is the kubelet's HTTPS server: it wants a client certificate, and answers what it is told to.
func podsServer(t *testing.T, a *kubelettest.Authority, answer http.HandlerFunc) APIConfig {
	t.Helper()
	return podsServerNamed(t, a, answer, x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
}

// podsServerNamed is one whose certificate is for certain names.
func podsServerNamed(t *testing.T, a *kubelettest.Authority, answer http.HandlerFunc, names x509.Certificate) APIConfig {
	t.Helper()
	return APIConfig{URL: kubelettest.ServePods(t, a, answer, names), ClientCertificate: a.File("client"), ClientKey: a.File("client")}
}

func TestAClientCertificateThatIsRotatedIsUsedAtOnce(t *testing.T) {
	a, other := kubelettest.NewAuthority(t), kubelettest.NewAuthority(t)
	api := podsServer(t, a, kubelettest.PodList())
	n := newTestClient(t, nil, Config{KubeletAPI: api})
	if _, err := n.PollPods(t.Context()); err != nil {
		t.Fatal(err)
	}
	other.Issue("client", x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err := os.Rename(other.File("client"), a.File("client")); err != nil {
		t.Fatal(err)
	}
	if _, err := n.PollPods(t.Context()); err == nil {
		t.Error("the certificate that was read before is still used")
	}
}

func TestAnAnswerThatIsTooLongIsCutOff(t *testing.T) {
	api := podsServer(t, kubelettest.NewAuthority(t), func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, maxResponseBytes+1)) //nolint:errcheck // it is cut off
	})
	credentials, err := api.tlsConfig("")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := getPods(t.Context(), credentials, api.URL+"/pods"); err == nil || !strings.Contains(err.Error(), "exceeds") {
		t.Errorf("%v", err)
	}
}

func TestWhatTheKubeletAPIMayBe(t *testing.T) {
	for _, c := range []struct {
		name string
		api  APIConfig
		want string // empty: it is fine
	}{
		{"nothing", APIConfig{}, ""},
		{"the default address", APIConfig{ClientCertificate: "c", ClientKey: "k"}, ""},
		{"loopback needs no authority", APIConfig{URL: "https://[::1]:10250", ClientCertificate: "c", ClientKey: "k"}, ""},
		{"another host does", APIConfig{URL: "https://192.0.2.1:10250", ClientCertificate: "c", ClientKey: "k"}, "certificate authority"},
		{"another host with one", APIConfig{URL: "https://192.0.2.1:10250", ClientCertificate: "c", ClientKey: "k", CertificateAuthority: "a"}, ""},
		{"a name that begins like loopback is another host", APIConfig{URL: "https://127.0.0.1.example.org:10250", ClientCertificate: "c", ClientKey: "k"}, "certificate authority"},
		{"plain HTTP", APIConfig{URL: "http://127.0.0.1:10255", ClientCertificate: "c", ClientKey: "k"}, "not an https:// URL"},
		{"a certificate without a key", APIConfig{ClientCertificate: "c"}, "must be set together"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, err := NewClient(Config{KubeletAPI: c.api, CRI: "unix:///nowhere"})
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if err == nil {
				n.Close() //nolint:errcheck // nothing was asked
			}
		})
	}
}

// The certificate that a kubelet makes for itself names its host, not an address.
func TestTheKubeletsCertificateMayNameTheNodeAlone(t *testing.T) {
	for name, trusted := range map[string]bool{"n": true, "another": false} {
		a := kubelettest.NewAuthority(t)
		api := podsServerNamed(t, a, kubelettest.PodList(podOf("u", "d", "1", true)), x509.Certificate{DNSNames: []string{name}})
		api.CertificateAuthority = a.File("ca")
		pods, err := newTestClient(t, nil, Config{KubeletAPI: api}).PollPods(t.Context())
		if trusted != (len(pods) == 1) || trusted != (err == nil) {
			t.Errorf("%s: %v, %v", name, pods, err)
		}
	}
}

func TestTheNodesOwnAddressIsAsLocalAsLoopback(t *testing.T) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range own {
		ip := address.(*net.IPNet).IP.String()
		api := APIConfig{URL: "https://" + net.JoinHostPort(ip, "10250"), ClientCertificate: "/c", ClientKey: "/c"}
		if err := api.validate(); err != nil {
			t.Error(err)
		}
	}
	for _, host := range []string{"192.0.2.200", "example.com"} {
		if err := (APIConfig{URL: "https://" + host, ClientCertificate: "/c", ClientKey: "/c"}).validate(); err == nil || !strings.Contains(err.Error(), "set a certificate authority") {
			t.Errorf("%s: %v", host, err)
		}
	}
}
