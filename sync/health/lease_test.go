package health

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
)

// TestReadLease_VerifiesServer gives a scheduler a kubeconfig for the API server on its own node, as kubeadm does.
// With --master, a load balancer may lead it to a server whose certificate does not list that node.
func TestReadLease_VerifiesServer(t *testing.T) {
	const nodeName = "cp-1"
	ca := certtest.NewCA("kubernetes")
	localServer := startLeaseServer(t, certtest.New(certtest.Leaf("kube-apiserver", nodeName), ca))
	balancer := startLeaseServer(t, certtest.New(certtest.Leaf("kube-apiserver", "cp-2", "127.0.0.1"), ca))
	otherNode := startLeaseServer(t, certtest.New(certtest.Leaf("kube-apiserver", "cp-2"), ca))
	stranger := startLeaseServer(t, certtest.New(certtest.Leaf("kube-apiserver", "127.0.0.1"), certtest.NewCA("other")))
	leases := newTestNode(t, nil, &runtime{}, Config{}).Leases

	tests := []struct {
		name        string
		server      string // The kubeconfig names the local server by default.
		flags       []string
		isUntrusted bool
	}{
		{name: "server of the kubeconfig"},
		{name: "load balancer", flags: []string{"--master=" + balancer}},
		{name: "load balancer with a trailing slash", flags: []string{"--master=" + balancer + "/"}},
		// The scheduler cannot connect, and only its abandoned Lease shows that.
		{name: "address that the certificate lacks", flags: []string{"--master=" + localServer}},
		{name: "neither name", flags: []string{"--master=" + otherNode}, isUntrusted: true},
		{name: "tls-server-name binds without the flag", server: balancer, isUntrusted: true},
		{name: "another CA", flags: []string{"--master=" + stranger}, isUntrusted: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			cluster := kubeconfig.Cluster{
				Server:                   cmp.Or(test.server, localServer),
				TLSServerName:            nodeName,
				CertificateAuthorityData: []byte(ca.CertificatePEM()),
			}
			lease, err := leases.ReadLease(t.Context(), newSchedulerWithKubeconfig(t, cluster, test.flags))
			if test.isUntrusted {
				if _, isRefused := errors.AsType[*tls.CertificateVerificationError](err); !isRefused {
					t.Errorf("ReadLease() returned the error %v, want one about the server's certificate", err)
				}
			} else if err != nil || lease.Holder != "cp-2_id" {
				t.Errorf("ReadLease() = %+v, %v, want the holder cp-2_id", lease, err)
			}
		})
	}
}

// startLeaseServer serves the scheduler's Lease with the given certificate, and returns the server's URL.
func startLeaseServer(t *testing.T, certificate *certtest.Pair) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler" {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"spec": {"holderIdentity": "cp-2_id"}}`)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: certificate.TLS(), MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

// newSchedulerWithKubeconfig returns a scheduler that mounts a kubeconfig for the cluster from the host.
func newSchedulerWithKubeconfig(t *testing.T, cluster kubeconfig.Cluster, flags []string) render.Manifest {
	t.Helper()
	const mountPath = "/etc/kubernetes/scheduler.conf"
	data, err := kubeconfig.Encode(cluster, kubeconfig.User{Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "scheduler.conf")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return render.Manifest{Namespace: "kube-system", Name: "kube-scheduler", Pod: &corev1.Pod{Spec: corev1.PodSpec{
		Containers: []corev1.Container{{
			Name:         "kube-scheduler",
			Command:      append([]string{"kube-scheduler", "--kubeconfig=" + mountPath}, flags...),
			VolumeMounts: []corev1.VolumeMount{{Name: "kubeconfig", MountPath: mountPath}},
		}},
		Volumes: []corev1.Volume{{
			Name:         "kubeconfig",
			VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: file}},
		}},
	}}}
}
