package render

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render/configmap"
)

// These are the Pod annotations that perch uses. The first two are added when a file is written for the kubelet, and
// are not part of the manifest's content.
const (
	// DigestAnnotation holds Manifest.Digest.
	DigestAnnotation = "perch/digest"
	// AttemptAnnotation counts how often the content has been written, so that the kubelet treats each write as a new
	// Pod.
	AttemptAnnotation = "perch/attempt"
	// WaveAnnotation is set by the user. See Manifest.Wave.
	WaveAnnotation = "perch/wave"
)

// Manifest is a Pod manifest for the kubelet's staticPodPath.
type Manifest struct {
	Namespace string
	// Name is metadata.name, without the node name suffix that the kubelet adds.
	Name string
	// File is the base name of the file. It comes from FileName unless the manifest was read from disk.
	File string
	// Overlay is the overlay that rendered the manifest. It is empty if the manifest was read from disk.
	Overlay string
	// Digest is the hex-encoded SHA-256 of the content. See contentDigest.
	Digest string
	// Data is the rendered YAML without the stamp, or the unmodified file if the manifest was read from disk.
	Data  []byte
	Pod   *corev1.Pod
	Stamp Stamp

	// Volumes holds the directories that the Pod mounts in place of ConfigMaps and Secrets. Parse leaves it empty,
	// because a manifest file contains only their paths.
	Volumes []configmap.Folder
	// Source is the YAML before ConfigMap references were resolved. It is nil if there are no references or the
	// manifest was read from disk.
	Source []byte

	// origin is the file in the tree that defines the Pod.
	origin string
	// warnings holds the overlay's warnings. It is set only on the overlay's first manifest.
	warnings Problems

	// doc is the unstructured document that Pod was decoded from, without the stamp. It is the input to the digest and
	// to Bytes.
	doc map[string]any
	// content is the YAML form of doc. It is nil if the manifest was read from disk.
	content []byte
}

// FileName returns the manifest file name for a Pod. Pods in kube-system use kubeadm's file names, so that a node set
// up by kubeadm can be adopted. Other Pods are prefixed with their namespace, which is unambiguous because neither part
// can contain "_". The kubelet includes the path in the Pod's UID (pkg/kubelet/config/common.go, applyDefaults), so a
// Pod's file name must never change.
func FileName(namespace, name string) string {
	if namespace == "kube-system" {
		return name + ".yaml"
	}
	return namespace + "_" + name + ".yaml"
}

// volumeBytes returns the total size of the files in the manifest's volumes.
func (m Manifest) volumeBytes() (n int) {
	for _, dir := range m.Volumes {
		for _, file := range dir.Files {
			n += len(file.Data)
			if file.Encrypted != nil {
				n += len(file.Encrypted.Text)
			}
		}
	}
	return n
}

// String returns the Pod's namespace and name, such as "kube-system/etcd".
func (m Manifest) String() string { return m.Namespace + "/" + m.Name }

// Wave returns the Pod's position within a change, from 0 to 1000; lower waves are applied first. The perch/wave
// annotation takes precedence. Otherwise the wave depends on the component: etcd comes before the API server, and the
// API server before its clients. An invalid annotation is ignored, because a file adopted from disk may contain one
// even though Overlays rejects it.
func (m Manifest) Wave() int {
	if m.Pod == nil {
		return defaultWave
	}
	if wave, err := parseWave(m.Pod.Annotations[WaveAnnotation]); err == nil {
		return wave
	}
	wave := defaultWave
	for _, name := range controlplane.ListComponentNames(m.Pod) {
		if componentWave, ok := componentWaves[name]; ok {
			wave = min(wave, componentWave)
		}
	}
	return wave
}

const (
	defaultWave = 30
	maxWave     = 1000
)

var componentWaves = map[string]int{
	controlplane.Etcd:              0,
	controlplane.APIServer:         10,
	controlplane.ControllerManager: 20,
	controlplane.Scheduler:         20,
}

func parseWave(s string) (int, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil || n > maxWave {
		return 0, strconv.ErrRange
	}
	return int(n), nil
}

// Manifests is the set of manifests for one node, sorted by File.
type Manifests []Manifest

// Sort sorts the manifests by File.
func (ms Manifests) Sort() {
	slices.SortFunc(ms, func(a, b Manifest) int { return strings.Compare(a.File, b.File) })
}

// ListPods returns the Pod of each manifest.
func (ms Manifests) ListPods() []*corev1.Pod {
	return lists.Map(ms, func(m Manifest) *corev1.Pod { return m.Pod })
}

// Of returns the manifest with the given file name, or nil if there is none.
func (ms Manifests) Of(file string) *Manifest {
	for i := range ms {
		if ms[i].File == file {
			return &ms[i]
		}
	}
	return nil
}

// Digest returns the hex-encoded SHA-256 that identifies the set as a revision. It hashes the sorted (file, digest)
// pairs with a length prefix on each string, so that different sets never produce the same input.
func (ms Manifests) Digest() string {
	sorted := slices.Clone(ms)
	sorted.Sort()
	h := sha256.New()
	for _, m := range sorted {
		for _, s := range []string{m.File, m.Digest} {
			h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(s))))
			h.Write([]byte(s))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}
