package certificates

import (
	"bytes"
	"crypto/x509"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// reloadDuration is how long an API server may take to load a new serving certificate. It usually does so at once, but if the
// file was missing, it watches the file again only after a minute
// (k8s.io/apiserver/pkg/server/dynamiccertificates/dynamic_serving_content.go, Run).
const reloadDuration = 70 * time.Second

// Handshake returns the certificates that the API server in a Pod presents for a server name, which may be empty. It returns
// nil if the handshake fails.
type Handshake func(manifest render.Manifest, serverName string) []*x509.Certificate

// WithReloads returns a copy of the usage that includes the serving certificates that have been loaded since the last
// observation. It is for readers of a stored usage, which must not advise a restart that the agent would find needless.
func (u Usage) WithReloads(manifests render.Manifests, handshake Handshake) Usage {
	next := maps.Clone(u)
	for _, manifest := range manifests {
		usage, isKnown := u[manifest.String()]
		if !isKnown || !controlplane.HasComponent(manifest.Pod, controlplane.APIServer) {
			continue
		}
		usage.Files = maps.Clone(usage.Files)
		for _, certificate := range Find(render.Manifests{manifest}) {
			current, _ := readVersion(certificate)
			file, isUsed := usage.Files[certificate.File]
			if isUsed && file.Loaded.SHA256 != current.SHA256 && isReloaded(manifest, certificate, handshake) {
				usage.Files[certificate.File] = fileUsage{Loaded: current, Observed: current}
			}
		}
		next[manifest.String()] = usage
	}
	return next
}

// isReloaded reports whether a Pod uses the present content of a file without a restart: its API server presents the whole
// chain wherever it serves that file, and the Pod has no other use for the file.
func isReloaded(manifest render.Manifest, certificate Certificate, handshake Handshake) bool {
	names := listServerNames(manifest.Pod, certificate)
	for _, name := range names {
		if !slices.EqualFunc(handshake(manifest, name), certificate.content.certificates, (*x509.Certificate).Equal) {
			return false
		}
	}
	return len(names) > 0
}

// listServerNames returns a TLS server name for each flag with which a Pod's API server serves a certificate. The name of the
// default certificate is empty. It returns nil if the Pod may also use the file in another way.
func listServerNames(pod *corev1.Pod, certificate Certificate) (names []string) {
	server, _ := controlplane.Find(pod, controlplane.APIServer) // Without an API server, there are no flags and so no names.
	if server.IncompleteReason != "" || certificate.content == nil {
		return nil
	}
	search := fileSearch{pod: pod, server: server, file: certificate.File}
	servingWords := []string{server.Get("tls-cert-file"), server.Get("tls-private-key-file")}
	if search.isFile(server.Get("tls-cert-file")) {
		names = append(names, "")
	}
	// The value has the form CERT,KEY[:NAME,...]. Without names, those of the certificate apply.
	for _, value := range server.Values("tls-sni-cert-key") {
		files, explicitNames, _ := strings.Cut(value, ":")
		certificateFile, keyFile, _ := strings.Cut(files, ",")
		servingWords = append(servingWords, certificateFile, keyFile)
		if search.isFile(certificateFile) {
			leaf := certificate.content.certificates[0]
			names = append(names, slices.Concat(splitWords(explicitNames), leaf.DNSNames, []string{leaf.Subject.CommonName})[0])
		}
	}
	if search.hasOtherUse(search.count(servingWords)) {
		return nil
	}
	return names
}

// fileSearch looks for the uses of a host file in the Pod of an API server.
type fileSearch struct {
	pod    *corev1.Pod
	server controlplane.Component
	file   string
}

// hasOtherUse reports whether the Pod may use the file in more than the given number of flags. The API server reads some files
// only at startup, such as a client certificate in the configuration of an egress selector.
func (s fileSearch) hasOtherUse(servingUses int) bool {
	container := s.server.Container
	var words []string
	for _, argument := range slices.Concat(container.Command, container.Args) {
		words = append(words, splitWords(s.server.Expand(argument))...)
	}
	for _, variable := range container.Env {
		words = append(words, splitWords(variable.Value)...)
	}
	flagPaths := controlplane.ListFlagPaths(container)
	if s.count(words) > servingUses || s.count(flagPaths) > servingUses {
		return true
	}
	return s.isMountedElsewhere() || s.mayBeNamedIn(flagPaths)
}

// isMountedElsewhere reports whether another container can read the file. It may do so without naming the file.
func (s fileSearch) isMountedElsewhere() bool {
	for _, container := range slices.Concat(s.pod.Spec.InitContainers, s.pod.Spec.Containers) {
		if container.Name == s.server.Container.Name {
			continue
		}
		for _, mount := range container.VolumeMounts {
			mounted, err := controlplane.HostFile(s.pod, container, mount.MountPath)
			if err == nil && strings.HasPrefix(s.file+"/", strings.TrimSuffix(mounted, "/")+"/") {
				return true
			}
		}
	}
	return false
}

// mayBeNamedIn reports whether one of the API server's files names the file, directly or through other files, or cannot be
// read. It treats each word as a path, so that it needs no list of the configuration formats and their fields.
func (s fileSearch) mayBeNamedIn(paths []string) bool {
	seen := map[string]bool{}
	for queue := slices.Clone(paths); len(queue) > 0; queue = queue[1:] {
		current := queue[0]
		if seen[current] || !controlplane.IsMounted(s.server.Container, current) {
			continue
		}
		seen[current] = true
		hostPath, err := controlplane.HostFile(s.pod, s.server.Container, current)
		if err != nil {
			return true
		}
		data, err := readRegularFile(hostPath)
		if err != nil {
			return true
		}
		if bytes.HasPrefix(data, []byte("-----BEGIN")) { // Keys and certificates name no files.
			continue
		}
		for _, word := range splitWords(string(data)) {
			if !path.IsAbs(word) {
				word = path.Join(path.Dir(current), word)
			}
			if s.isFile(word) {
				return true
			}
			if s.stat(word) != nil {
				queue = append(queue, path.Clean(word))
			}
		}
	}
	return false
}

// isFile reports whether a path in the API server's container leads to the file, possibly through a link or another mount.
func (s fileSearch) isFile(containerPath string) bool {
	wanted, err := os.Stat(s.file)
	return err == nil && os.SameFile(s.stat(containerPath), wanted)
}

// stat describes a file in the API server's container. It returns nil if the host has no such file.
func (s fileSearch) stat(containerPath string) os.FileInfo {
	hostPath, err := controlplane.HostFile(s.pod, s.server.Container, containerPath)
	if err != nil {
		return nil
	}
	info, _ := os.Stat(hostPath) // Most words of a file are no paths.
	return info
}

func (s fileSearch) count(containerPaths []string) (count int) {
	for _, containerPath := range containerPaths {
		if s.isFile(containerPath) {
			count++
		}
	}
	return count
}

// splitWords splits a command line, or a document in YAML or JSON, at the characters that surround a path.
func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"'=:,;[]{}`, r) })
}
