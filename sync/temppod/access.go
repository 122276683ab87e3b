package temppod

import (
	"context"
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
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file generates the credentials for a temporary API server. They are valid nowhere else.

const (
	// FilesDir is where a temporary container mounts its generated files.
	FilesDir      = "/perch-rehearsal-files"
	tokenFileFlag = "token-auth-file" //nolint:gosec // This is the name of a flag.
	// OrdinaryUser is the user of a temporary API server that has no permissions of its own.
	OrdinaryUser = "perch-rehearsal-nobody"
	// authorizerTimeout outlasts the longest timeout of an authorization webhook, which is 30 seconds.
	authorizerTimeout = 35 * time.Second
)

// Access holds the clients of a temporary API server.
type Access struct {
	// Admin is in the group system:masters, Kubelet is the kubelet of a Node that does not exist, and unprivileged has no
	// permissions.
	Admin, Kubelet kubeapi.Client
	unprivileged   kubeapi.Client
	// etcd is the JSON gateway of the temporary etcd. It has no URL unless stored objects must be loaded.
	etcd kubeapi.Client
	// prefix is the beginning of the API server's keys in that etcd.
	prefix string
}

// CheckAuthorization returns nil if an identity without permissions is denied. Only then may real objects be loaded.
func (a *Access) CheckAuthorization(ctx context.Context) error {
	err := a.unprivileged.Get(ctx, "/api/v1/namespaces/kube-system/secrets?limit=1", nil)
	switch status := kubeapi.StatusCode(err); {
	case err == nil:
		return NewVerdictError(Failed, "an identity without permissions may list Secrets")
	// An API server denies a request with 500 if it cannot reach its webhook (k8s.io/apiserver/pkg/endpoints/filters).
	case status == http.StatusForbidden, status == http.StatusInternalServerError:
		return nil
	default:
		return fmt.Errorf("the API server neither allowed nor denied a request: %w", err)
	}
}

// ReadAsOrdinaryUser sends a GET request as OrdinaryUser.
func (a *Access) ReadAsOrdinaryUser(ctx context.Context, apiPath string) error {
	reader := a.unprivileged
	reader.Timeout = authorizerTimeout
	return reader.Get(ctx, apiPath, nil)
}

// ReadSample copies a stored object to the temporary etcd, and reads its metadata at apiPath. The plaintext stays in the
// temporary Pod. An error of the API server names the object, so the caller must report only its status.
func (a *Access) ReadSample(ctx context.Context, sample keyring.Sample, apiPath string) error {
	entry := map[string][]byte{"key": []byte(a.prefix + sample.Path), "value": sample.Value}
	if err := a.etcd.Post(ctx, "/v3/kv/put", entry, nil); err != nil {
		return NewVerdictError(Inconclusive, "no object could be copied to the temporary etcd: %v", err)
	}
	reader := a.Admin
	reader.Accept = kubeapi.MetadataOnly
	return reader.Get(ctx, apiPath, nil)
}

// addAccess adds a token file with the identities of an Access to files, and returns the arguments that use it.
// The real tokens are kept, because a client may use one. If they cannot be read, it changes nothing.
func (r *Runner) addAccess(pod *Pod, server controlplane.Component, arguments []string, url string, files map[string][]byte) []string {
	var realTokens []byte
	if file := server.Get(tokenFileFlag); file != "" {
		var err error
		if realTokens, err = r.readFile(pod, server, "--"+tokenFileFlag, file); err != nil {
			return arguments
		}
	}
	// The checks judge the serving certificate. These tokens are worthless to any other server.
	unverified := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // See above.
	pod.Access = &Access{
		prefix:       EtcdPrefix(server),
		Admin:        kubeapi.Client{URL: url, TLS: unverified, Token: rand.Text()},
		Kubelet:      kubeapi.Client{URL: url, TLS: unverified, Token: rand.Text()},
		unprivileged: kubeapi.Client{URL: url, TLS: unverified, Token: rand.Text()},
	}
	tokens := fmt.Appendf(realTokens, "\n%s,perch-rehearsal-admin,perch-rehearsal-admin,system:masters\n%s,%s,%s\n",
		pod.Access.Admin.Token, pod.Access.unprivileged.Token, OrdinaryUser, OrdinaryUser)
	files["tokens.csv"] = fmt.Appendf(tokens, "%s,system:node:perch-rehearsal-kubelet,perch-rehearsal-kubelet,system:nodes\n", pod.Access.Kubelet.Token)
	r.setDeadline(pod, ControlPlaneDeadline)

	arguments, _ = removeFlags(server, arguments, func(name string) bool { return name == tokenFileFlag }) // The names were resolved before.
	// An object's key in etcd is part of what AES-GCM authenticates, so a copy needs the real prefix.
	flags := []string{"--" + tokenFileFlag + "=" + path.Join(FilesDir, "tokens.csv"), "--etcd-prefix=" + EtcdPrefix(server)}
	return slices.Concat(flags, arguments)
}

// addEtcdAccess makes the temporary etcd also listen on a loopback port, for clients with a certificate that only this
// process and that container have.
func (r *Runner) addEtcdAccess(pod *Pod, etcd *corev1.Container) error {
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
	pod.Access.etcd = kubeapi.Client{URL: fmt.Sprintf("https://127.0.0.1:%d", port), TLS: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}}
	r.mountFiles(pod, etcd, EtcdContainer, map[string][]byte{"etcd.crt": certificate, "etcd.key": key})
	listenFlag := slices.IndexFunc(etcd.Command, func(word string) bool { return strings.HasPrefix(word, "--listen-client-urls=") })
	etcd.Command[listenFlag] += "," + pod.Access.etcd.URL
	etcd.Command = append(etcd.Command, "--client-cert-auth", "--cert-file="+FilesDir+"/etcd.crt", "--key-file="+FilesDir+"/etcd.key", "--trusted-ca-file="+FilesDir+"/etcd.crt")
	return nil
}

// mountFiles mounts generated files at FilesDir. On the host, they are in a directory that only root can enter.
func (r *Runner) mountFiles(pod *Pod, container *corev1.Container, name string, files map[string][]byte) {
	var directory configmap.Directory
	for _, file := range slices.Sorted(maps.Keys(files)) {
		directory.Files = append(directory.Files, configmap.File{Path: file, Mode: 0o644, Data: files[file], Secret: true})
	}
	hostPath := &corev1.HostPathVolumeSource{Path: filepath.Join(r.VolumesDir, directory.Digest()), Type: new(corev1.HostPathDirectory)}
	volume := corev1.Volume{Name: "perch-rehearsal-" + name, VolumeSource: corev1.VolumeSource{HostPath: hostPath}}
	pod.Volumes = append(pod.Volumes, directory)
	pod.Object.Spec.Volumes = append(pod.Object.Spec.Volumes, volume)
	pod.mountsPrivateFiles = true
	container.VolumeMounts = append(slices.Clone(container.VolumeMounts), corev1.VolumeMount{Name: volume.Name, MountPath: FilesDir, ReadOnly: true})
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
