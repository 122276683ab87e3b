package certificates

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

func (p *runningPod) handshake(_ render.Manifest, serverName string) []*x509.Certificate {
	return ParseValid([]byte(p.served[serverName]))
}

const servingFlags = "--tls-cert-file=/pki/tls.crt, --tls-private-key-file=/pki/tls.key"

// newRunningServer returns an API server with the given arguments, which has loaded /pki/tls.crt and /pki/client.conf.
func newRunningServer(t *testing.T, arguments string) *runningPod {
	p := newRunningPod(t)
	p.manifests = p.pod(arguments+", --authentication-token-webhook-config-file=/pki/client.conf", "/pki")
	p.manifests[0].Pod.Spec.Containers[0].Command = []string{"kube-apiserver"}
	p.served = map[string]string{}
	return p
}

func TestUsage_NeedsNoRestartForAServedCertificate(t *testing.T) {
	addSidecar := func(p *runningPod, subPath string) {
		spec := &p.manifests[0].Pod.Spec
		mount := corev1.VolumeMount{Name: "v0", MountPath: "/certs", SubPath: subPath}
		mounts := []corev1.VolumeMount{mount, {Name: "scratch", MountPath: "/tmp"}}
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: "scratch"})
		spec.Containers = append(spec.Containers, corev1.Container{Name: "proxy", VolumeMounts: mounts})
	}
	writeWebhook := func(p *runningPod, file string) {
		p.write("/pki/admission.yaml", `{"kubeConfigFile":"/pki/hooks/config"}`)
		p.write("/pki/hooks/config", "next: ../admission.yaml\ndata: "+strings.Repeat("A", 5000)+"\nclient-certificate: "+file)
	}
	const admission = servingFlags + ", --admission-control-config-file=/pki/admission.yaml"
	for name, tt := range map[string]struct {
		arguments string
		prepare   func(*runningPod)
		// servedAs lists the server names for which the new certificate is presented. The default is the empty name.
		servedAs    []string
		wantRestart bool
	}{
		"the server presents it":             {arguments: servingFlags},
		"the server does not answer":         {arguments: servingFlags, servedAs: []string{}, wantRestart: true},
		"the file also has the key":          {arguments: "--tls-cert-file=/pki/tls.crt, --tls-private-key-file=/pki/tls.crt"},
		"it is served for a name":            {arguments: `"--tls-sni-cert-key=/pki/tls.crt,/pki/tls.key:a.example,b.example"`, servedAs: []string{"a.example"}},
		"it is presented in one of two uses": {arguments: servingFlags + `, "--tls-sni-cert-key=/pki/tls.crt,/pki/tls.key:a.example"`, wantRestart: true},
		"another file is served for a name":  {arguments: servingFlags + `, "--tls-sni-cert-key=/pki/sni.crt,/pki/sni.key:a.example"`},
		"it is only a client certificate":    {arguments: "--etcd-certfile=/pki/tls.crt", wantRestart: true},
		"another flag names it":              {arguments: servingFlags + ", --etcd-certfile=/pki/tls.crt", wantRestart: true},
		"another flag has a similar name":    {arguments: servingFlags + ", --etcd-certfile=/pki/etcd/tls.crt"},
		"some flags are unknown": {arguments: servingFlags + ", $(FLAGS)", wantRestart: true, prepare: func(p *runningPod) {
			p.manifests[0].Pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "FLAGS", ValueFrom: &corev1.EnvVarSource{}}}
		}},
		"another program has the flag": {arguments: servingFlags, wantRestart: true, prepare: func(p *runningPod) {
			p.manifests[0].Pod.Spec.Containers[0].Command = []string{"kube-scheduler"}
		}},
		"another flag names a link to it": {arguments: servingFlags + ", --service-account-key-file=/pki/link", wantRestart: true, prepare: func(p *runningPod) {
			if err := os.Symlink("tls.crt", filepath.Join(p.root, "pki", "link")); err != nil {
				p.Fatal(err)
			}
		}},
		"a variable names it": {arguments: servingFlags, wantRestart: true, prepare: func(p *runningPod) {
			p.manifests[0].Pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "SSL_CERT_FILE", Value: "/pki/tls.crt"}}
		}},
		"a script names it in two flags": {arguments: servingFlags, wantRestart: true, prepare: func(p *runningPod) {
			container := &p.manifests[0].Pod.Spec.Containers[0]
			container.Env = []corev1.EnvVar{{Name: "PKI", Value: "/pki"}}
			container.Command = []string{"sh", "-c", "exec kube-apiserver --tls-cert-file=$PKI/tls.crt --etcd-certfile=$PKI/tls.crt"}
			container.Args = nil
		}},
		"a sidecar mounts its directory":     {arguments: servingFlags, wantRestart: true, prepare: func(p *runningPod) { addSidecar(p, "") }},
		"a sidecar mounts another directory": {arguments: servingFlags, prepare: func(p *runningPod) { addSidecar(p, "tls") }},
		"a nested file names it":             {arguments: admission, wantRestart: true, prepare: func(p *runningPod) { writeWebhook(p, "../tls.crt") }},
		"a nested file names another one":    {arguments: admission, prepare: func(p *runningPod) { writeWebhook(p, "tls.crt") }},
		"a comment in a CA's file names it": {arguments: servingFlags + ", --client-ca-file=/pki/ca.crt", prepare: func(p *runningPod) {
			p.replace("/pki/ca.crt", p.certificate(900*day, true)+"# The issuer of tls.crt\n")
			p.restart()
		}},
		"a file cannot be read": {arguments: admission, wantRestart: true, prepare: func(p *runningPod) {
			p.write("/pki/admission.yaml", strings.Repeat(" ", maxFileBytes+1))
		}},
		"a file is not on the host": {arguments: servingFlags + ", --egress-selector-config-file=/generated/egress.yaml", wantRestart: true, prepare: func(p *runningPod) {
			spec := &p.manifests[0].Pod.Spec
			spec.Volumes = append(spec.Volumes, corev1.Volume{Name: "generated"})
			spec.Containers[0].VolumeMounts = append(spec.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "generated", MountPath: "/generated"})
		}},
		"a log is large, and a value looks like a path": {arguments: servingFlags + ", --audit-log-path=/pki/audit.log, --etcd-prefix=/registry", prepare: func(p *runningPod) {
			p.write("/pki/audit.log", strings.Repeat(" ", maxFileBytes+1))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newRunningServer(t, tt.arguments)
			if tt.prepare != nil {
				tt.prepare(p)
			}
			p.wantOutdated()
			renewed := p.certificate(365*day, false)
			p.replace("/pki/tls.crt", renewed)
			if tt.servedAs == nil {
				p.served[""] = renewed
			}
			for _, name := range tt.servedAs {
				p.served[name] = renewed
			}
			if got := slices.ContainsFunc(p.report(), func(c Certificate) bool { return c.NeedsRestart }); got != tt.wantRestart {
				t.Errorf("before the next observation, the report asks for a restart: %t, want %t", got, tt.wantRestart)
			}
			if files, _ := p.observe(time.Hour); slices.Contains(files, "/pki/tls.crt") != tt.wantRestart {
				t.Errorf("outdated files = %q, want the certificate among them: %t", files, tt.wantRestart)
			}
		})
	}
}

func TestUsage_FollowsTheServedCertificate(t *testing.T) {
	p := newRunningServer(t, servingFlags)
	p.wantOutdated()
	leaf := p.certificate(365*day, false)
	chain := leaf + p.certificate(900*day, true)
	p.replace("/pki/tls.crt", chain)
	p.served[""] = leaf
	if _, obstacle := p.observe(time.Minute); obstacle == "" {
		t.Error("the restart does not wait for the server's next attempt to load the file")
	}
	p.wantOutdated("/pki/tls.crt") // The server lacks a part of the chain.

	p.served[""] = chain
	p.wantOutdated()
	clear(p.served) // The evidence outlasts a failed handshake.
	p.wantOutdated()
	p.wants(p.report(), "/pki/client.conf of kube-system/a: 25 days", "/pki/tls.crt of kube-system/a: 365 days")

	p.replace("/pki/client.conf", embedded(p.certificate(366*day, false)))
	p.wantOutdated("/pki/client.conf")

	p.replace("/pki/tls.crt", "damaged")
	if files, obstacle := p.observe(time.Hour); !slices.Contains(files, "/pki/tls.crt") || !strings.Contains(obstacle, "is unusable") {
		t.Errorf("outdated files = %q with obstacle %q, want the damaged certificate", files, obstacle)
	}
}
