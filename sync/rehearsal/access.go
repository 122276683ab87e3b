package rehearsal

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file generates the credentials for a temporary API server. They are valid nowhere else.

const (
	// filesDir is where a temporary container mounts its generated files.
	filesDir      = "/perch-rehearsal-files"
	tokenFileFlag = "token-auth-file" //nolint:gosec // This is the name of a flag.
)

// access holds the clients with which the checks use a temporary API server.
type access struct {
	// admin is in the group system:masters, and stranger has no permissions.
	admin, stranger kubeapi.Client
	// etcd is the JSON gateway of the temporary etcd. It has no URL unless stored objects must be loaded.
	etcd kubeapi.Client
}

// addAccess gives a temporary API server a token file with an administrator and an unprivileged user, and returns the
// arguments for that. The real tokens are kept, because a client may use one. If they cannot be read, it changes nothing.
func (r *Rehearser) addAccess(t *trial, server controlplane.Component, container *corev1.Container, arguments []string, url string) []string {
	var realTokens []byte
	if file := server.Get(tokenFileFlag); file != "" {
		var err error
		if realTokens, err = r.readFile(t, server, "--"+tokenFileFlag, file); err != nil {
			return arguments
		}
	}
	// The checks judge the serving certificate. These tokens are worthless to any other server.
	unverified := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // See above.
	t.access = &access{
		admin:    kubeapi.Client{URL: url, TLS: unverified, Token: rand.Text()},
		stranger: kubeapi.Client{URL: url, TLS: unverified, Token: rand.Text()},
	}
	tokens := fmt.Appendf(realTokens, "\n%s,perch-rehearsal-admin,perch-rehearsal-admin,system:masters\n%s,perch-rehearsal-stranger,perch-rehearsal-stranger\n",
		t.access.admin.Token, t.access.stranger.Token)
	r.mountFiles(t, container, server.Name, map[string][]byte{"tokens.csv": tokens})
	t.pod.Spec.ActiveDeadlineSeconds = new(int64(controlPlaneDeadline / time.Second))

	arguments, _ = removeFlags(server, arguments, func(name string) bool { return name == tokenFileFlag }) // The names were resolved before.
	// An object's key in etcd is part of what AES-GCM authenticates, so a copy needs the real prefix.
	flags := []string{"--" + tokenFileFlag + "=" + path.Join(filesDir, "tokens.csv"), "--etcd-prefix=" + etcdPrefix(server)}
	return slices.Concat(flags, arguments)
}

// addEtcdAccess makes the temporary etcd also listen on a loopback port, for clients with a certificate that only this
// process and that container have.
func (r *Rehearser) addEtcdAccess(t *trial, etcd *corev1.Container) error {
	certificate, key, err := generateCertificate()
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	port, err := r.Host.FreePort()
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	t.access.etcd = kubeapi.Client{URL: fmt.Sprintf("https://127.0.0.1:%d", port), TLS: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}}
	r.mountFiles(t, etcd, etcdContainer, map[string][]byte{"etcd.crt": certificate, "etcd.key": key})
	listenFlag := slices.IndexFunc(etcd.Command, func(word string) bool { return strings.HasPrefix(word, "--listen-client-urls=") })
	etcd.Command[listenFlag] += "," + t.access.etcd.URL
	etcd.Command = append(etcd.Command, "--client-cert-auth", "--cert-file="+filesDir+"/etcd.crt", "--key-file="+filesDir+"/etcd.key", "--trusted-ca-file="+filesDir+"/etcd.crt")
	return nil
}

// mountFiles mounts generated files at filesDir. On the host, they are in a directory that only root can enter.
func (r *Rehearser) mountFiles(t *trial, container *corev1.Container, name string, files map[string][]byte) {
	var directory configmap.Directory
	for _, file := range slices.Sorted(maps.Keys(files)) {
		directory.Files = append(directory.Files, configmap.File{Path: file, Mode: 0o644, Data: files[file], Secret: true})
	}
	hostPath := &corev1.HostPathVolumeSource{Path: filepath.Join(r.VolumesDir, directory.Digest()), Type: new(corev1.HostPathDirectory)}
	volume := corev1.Volume{Name: "perch-rehearsal-" + name, VolumeSource: corev1.VolumeSource{HostPath: hostPath}}
	t.volumes = append(t.volumes, directory)
	t.pod.Spec.Volumes = append(t.pod.Spec.Volumes, volume)
	t.mountsPrivateFiles = true
	container.VolumeMounts = append(slices.Clone(container.VolumeMounts), corev1.VolumeMount{Name: volume.Name, MountPath: filesDir, ReadOnly: true})
}

// generateCertificate returns a self-signed CA certificate that is also valid for 127.0.0.1, and its key, in PEM form.
func generateCertificate() (certificate, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "perch-rehearsal"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	if certificate, err = x509.CreateCertificate(rand.Reader, template, template, private.Public(), private); err != nil {
		return nil, nil, err
	}
	if key, err = x509.MarshalPKCS8PrivateKey(private); err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), nil
}
