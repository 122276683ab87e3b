// Package certificates reports the expiration of the certificates that this node's Pods depend on, and detects Pods that
// started before a renewal.
//
// A certificate is included only if its file is referenced explicitly: by a container's flag or environment variable,
// or by a single-file mount. Directories are not searched, because /etc/kubernetes/pki and /etc/ssl/certs also contain
// backups and public CA certificates.
package certificates

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// Certificate describes a certificate that is in use on this node.
type Certificate struct {
	// File is the host path of the certificate, or of the kubeconfig that embeds it.
	File string `json:"file"`
	// UsedBy is the first component that references the file: a Pod such as kube-system/etcd, the kubelet, or perch.
	UsedBy string `json:"usedBy"`
	// NotBefore is the start of the validity. For a CA bundle, it is the earliest one.
	NotBefore time.Time `json:"starts,omitzero"`
	// NotAfter is the expiration time. It is zero if Problem is set. For a CA bundle, see selectAuthority.
	NotAfter time.Time `json:"ends,omitzero"`
	// RenewBy is the time from which perch warns about the expiration.
	RenewBy time.Time `json:"renewBy,omitzero"`
	// RotateFrom is the time from which perch announces the expiration of a CA.
	RotateFrom time.Time `json:"rotateFrom,omitzero"`
	// IsCA is true for the certificate of a certificate authority.
	IsCA bool `json:"authority,omitempty"`
	// NeedsRestart is true if the file was replaced after the Pod in UsedBy started. NotAfter and RenewBy then describe the
	// version that expires first, as far as perch has seen it.
	NeedsRestart bool `json:"needsRestart,omitempty"`
	// Problem explains why the expiration time could not be determined.
	Problem string `json:"problem,omitempty"`

	// content is nil if Problem is set.
	content *content
}

// ExtraFile is a certificate file that is used by a component other than a Pod.
type ExtraFile struct{ UsedBy, File string }

// Find returns the certificates that are referenced by the given Pods and extra files, sorted by urgency, with
// unreadable ones last. Missing files are omitted, because the program that needs them reports the error itself.
func Find(manifests render.Manifests, extraFiles ...ExtraFile) []Certificate {
	c := collector{seen: map[string]bool{}}
	for _, manifest := range manifests {
		c.collectFromFlags(manifest)
	}
	for _, extra := range extraFiles {
		c.collectFile(reference{usedBy: extra.UsedBy, resolveHostPath: cleanHostPath, expectsCertificate: true}, extra.File)
	}
	for _, manifest := range manifests {
		c.collectFromMounts(manifest)
	}
	setAuthorityDates(c.found, nil)
	sortByUrgency(c.found)
	return c.found
}

func sortByUrgency(all []Certificate) {
	slices.SortStableFunc(all, func(a, b Certificate) int {
		return cmp.Or(strings.Compare(a.Problem, b.Problem), a.RenewBy.Compare(b.RenewBy))
	})
}

// certificateFlagPattern matches the names of flags whose files are or contain certificates. Flags that refer only to a
// key do not match.
var certificateFlagPattern = regexp.MustCompile(`cert|ca-?file|kubeconfig|webhook-config-file`)

// collectFromFlags collects the certificates that are referenced by the flags and environment variables of a Pod's
// containers.
func (c *collector) collectFromFlags(m render.Manifest) {
	for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		ref := reference{usedBy: m.String(), expectsCertificate: true, resolveHostPath: func(file string) (string, error) { return controlplane.HostFile(m.Pod, container, file) }}
		values := controlplane.ParseSettings(container).All()
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if certificateFlagPattern.MatchString(name) {
				// The value of --tls-sni-cert-key has the key file after a comma.
				file, _, _ := strings.Cut(values[name], ",")
				ref.isAuthority = authorityFlagPattern.MatchString(name)
				ref.isForOutside = isOutsideTrust(m.Pod, name, file)
				c.collectFile(ref, file)
			}
		}
	}
}

// collectFromMounts collects the certificates in files that a Pod mounts individually, such as the kubeconfig of
// kube-vip.
func (c *collector) collectFromMounts(m render.Manifest) {
	ref := reference{usedBy: m.String(), resolveHostPath: cleanHostPath}
	// The kubeconfigs of an API server are those of the webhooks in its configuration files.
	ref.isForOutside = controlplane.HasComponent(m.Pod, controlplane.APIServer)
	for _, volume := range m.Pod.Spec.Volumes {
		if volume.HostPath != nil {
			c.collectFile(ref, volume.HostPath.Path)
		}
	}
}

func cleanHostPath(file string) (string, error) { return filepath.Clean(file), nil }
