package configmap

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sops"
)

// Root is where the folders are on every node. It stands in the manifests, so another one would restart Pods.
const Root = "/etc/kubernetes/perch/volumes"

// Annotation names the folders that a Pod mounts, by their digests. The kubelet hands a Pod's annotations on to its sandbox
// (pkg/kubelet/kuberuntime/labels.go), so the container runtime can tell which folders are in use, also for a Pod whose manifest is gone.
const Annotation = "perch/volumes"

// Folder is what one volume holds. It never changes: other content is another folder.
type Folder struct {
	Group   *int64   `json:"group,omitempty"`   // of the files: the Pod's fsGroup; nil: root's
	Folders []string `json:"folders,omitempty"` // empty ones, in which the Pod mounts other volumes
	Files   []File   `json:"files,omitempty"`
}

// File is one file of a folder.
type File struct {
	Path string `json:"path"` // slashes, relative to the folder
	Mode uint32 `json:"mode"` // its nine bits
	Data []byte `json:"data,omitempty"`

	Secret    bool       `json:"secret,omitempty"`    // nobody is shown what it holds
	Encrypted *Encrypted `json:"encrypted,omitempty"` // what it holds, in place of Data
}

// Encrypted is a file as sops has written it. Only the node that mounts it opens it.
type Encrypted struct {
	Digest string `json:"digest"`         // of sops.Digest
	Name   string `json:"name,omitempty"` // of the file in the repository, by which it is opened
	Text   []byte `json:"text,omitempty"`

	// SecretKey is set if Text holds Secret manifests, of which the Pod mounts this one value. Digest then covers it.
	SecretKey *sops.SecretKey `json:"secretKey,omitempty"`
}

// Encode returns a folder as it is stored. The digest is over these bytes but for encrypted texts, so they can never change for what exists.
func (f Folder) Encode() []byte {
	data, err := json.Marshal(f)
	if err != nil {
		panic("configmap: encode a folder: " + err.Error()) // strings, numbers and bytes
	}
	return data
}

// Decode reads what Encode has made, and proves by its digest that it is whole.
func Decode(digest string, data []byte) (f Folder, err error) {
	if json.Unmarshal(data, &f) != nil || f.Digest() != digest || !bytes.Equal(f.Encode(), data) {
		return Folder{}, fmt.Errorf("it is not what has the digest %.12s: the disk has damaged it", digest)
	}
	return f, nil
}

// Digest is the SHA-256 of paths, modes, group and contents, in hex. Of an encrypted file it covers neither who can open it, nor where the
// repository has it.
func (f Folder) Digest() string {
	f.Files = slices.Clone(f.Files)
	for i, file := range f.Files {
		if file.Encrypted != nil {
			f.Files[i].Encrypted = &Encrypted{Digest: file.Encrypted.Digest}
		}
	}
	sum := sha256.Sum256(f.Encode())
	return hex.EncodeToString(sum[:])
}

// Path is where the Pod finds the folder on its node.
func (f Folder) Path() string { return path.Join(Root, f.Digest()) }

// Directories are all folders in it, each after the one that it is in.
func (f Folder) Directories() []string {
	all := map[string]bool{}
	add := func(name string) {
		for dir := range above(name) {
			if all[dir] {
				return
			}
			all[dir] = true
		}
	}
	for _, dir := range f.Folders {
		if !isInside(dir) {
			continue // Earlier releases stored such mount points.
		}
		add(dir)
		all[dir] = true
	}
	for _, file := range f.Files {
		add(file.Path)
	}
	return slices.Sorted(maps.Keys(all))
}

// isInside reports whether a clean path names an entry below the directory that it is relative to.
func isInside(name string) bool {
	return name != "." && name != ".." && !strings.HasPrefix(name, "../") && !path.IsAbs(name)
}

// above gives the folders that a clean path lies in, the nearest first.
func above(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := strings.LastIndexByte(name, '/'); i > 0 && yield(name[:i]); {
			i = strings.LastIndexByte(name[:i], '/')
		}
	}
}

// Paths are those of all files and folders in it.
func (f Folder) Paths() map[string]bool {
	all := map[string]bool{}
	for _, dir := range f.Directories() {
		all[dir] = true
	}
	for _, file := range f.Files {
		all[file.Path] = true
	}
	return all
}

var named = regexp.MustCompile(regexp.QuoteMeta(Root) + `/([0-9a-f]{64})`)

// Named returns the digests of the folders that a manifest names, in whatever notation it is written.
func Named(manifest []byte) (digests []string) {
	for _, found := range named.FindAllSubmatch(manifest, -1) {
		digests = append(digests, string(found[1]))
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
