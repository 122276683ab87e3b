// Package certificates says when the certificates end without which this node's Pods stop working.
//
// A certificate counts if somebody names its file: a flag or a variable of a container, or a mount of that one file. Folders are not searched. Beside
// what is used, /etc/kubernetes/pki and /etc/ssl/certs hold backups, and the authorities of the whole world.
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

// Certificate is one that somebody on this node needs.
type Certificate struct {
	File      string    `json:"file"`                // on the host: the certificate's own, or a kubeconfig that holds it
	UsedBy    string    `json:"usedBy"`              // a Pod, like kube-system/etcd, the kubelet or perch: the first that names the file
	Ends      time.Time `json:"ends,omitzero"`       // zero: see Problem
	RenewBy   time.Time `json:"renewBy,omitzero"`    // from then on people are warned
	Authority bool      `json:"authority,omitempty"` // others are verified by it
	Problem   string    `json:"problem,omitempty"`   // why it is not known when it ends
}

// Use is a file that somebody besides the Pods needs.
type Use struct{ By, File string }

// Of returns the certificates that the Pods of a set and others name, the most urgent first and unreadable ones last. Missing files are left out: the
// program that needs one reports that itself.
func Of(set render.Manifests, others ...Use) []Certificate {
	r := reader{seen: map[string]bool{}}
	for _, manifest := range set {
		r.told(manifest)
	}
	for _, other := range others {
		r.read(source{by: other.By, host: onHost, named: true}, other.File)
	}
	for _, manifest := range set {
		r.mounted(manifest)
	}
	slices.SortStableFunc(r.found, func(a, b Certificate) int {
		return cmp.Or(strings.Compare(a.Problem, b.Problem), a.RenewBy.Compare(b.RenewBy))
	})
	return r.found
}

// flags are those whose names say that their files are certificates, or have them inside. What only names a key is not read.
var flags = regexp.MustCompile(`cert|ca-?file|kubeconfig|webhook-config-file`)

// told reads what the containers of a Pod are told to use.
func (r *reader) told(m render.Manifest) {
	for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		from := source{by: m.String(), named: true, host: func(file string) (string, error) { return controlplane.HostFile(m.Pod, container, file) }}
		values := controlplane.SettingsOf(container).All()
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if flags.MatchString(name) {
				file, _, _ := strings.Cut(values[name], ",") // --tls-sni-cert-key has the key behind it
				r.read(from, file)
			}
		}
	}
}

// mounted reads the files that a Pod mounts one by one, as kube-vip does its kubeconfig.
func (r *reader) mounted(m render.Manifest) {
	for _, volume := range m.Pod.Spec.Volumes {
		if volume.HostPath != nil {
			r.read(source{by: m.String(), host: onHost}, volume.HostPath.Path)
		}
	}
}

func onHost(file string) (string, error) { return filepath.Clean(file), nil }
