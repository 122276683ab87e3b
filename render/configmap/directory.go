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

// Root is the parent of the volume directories on every node. It appears in manifests, so changing it would restart
// Pods.
const Root = "/etc/kubernetes/perch/volumes"

// Annotation lists the digests of the directories that a Pod mounts. The kubelet copies Pod annotations to the sandbox
// (pkg/kubelet/kuberuntime/labels.go), so the container runtime can report which directories are in use even after the
// Pod's manifest is removed.
const Annotation = "perch/volumes"

// Directory is the content of one volume. It is immutable: different content results in a different directory.
type Directory = Folder

// Folder is the defined type behind Directory. Its name is part of the API of package render (Manifest.Volumes).
type Folder struct {
	// Group is the group that owns the files, taken from the Pod's fsGroup. If it is nil, root's group owns them.
	Group *int64 `json:"group,omitempty"`
	// MountPoints lists the empty subdirectories on which the Pod mounts other volumes.
	MountPoints []string `json:"folders,omitempty"`
	Files       []File   `json:"files,omitempty"`
}

// File is a file in a Directory.
type File struct {
	// Path is slash-separated and relative to the directory.
	Path string `json:"path"`
	// Mode holds the permission bits.
	Mode uint32 `json:"mode"`
	Data []byte `json:"data,omitempty"`

	// Secret is true if the content must never be displayed.
	Secret bool `json:"secret,omitempty"`
	// Encrypted replaces Data if the content is encrypted.
	Encrypted *EncryptedFile `json:"encrypted,omitempty"`
}

// EncryptedFile is a file as written by sops. It is decrypted only on the node that mounts it.
type EncryptedFile struct {
	// Digest is the result of sops.Digest.
	Digest string `json:"digest"`
	// Name is the file's path in the repository, which determines how it is decrypted.
	Name string `json:"name,omitempty"`
	Text []byte `json:"text,omitempty"`

	// SecretKey is set if Text contains Secret manifests, and selects the value that the Pod mounts. Digest then covers
	// the key as well.
	SecretKey *sops.SecretKey `json:"secretKey,omitempty"`
}

// Encode returns the stored form of the directory. Digest is computed from this encoding, excluding ciphertext, so the
// encoding of existing fields must never change.
func (d Directory) Encode() []byte {
	data, err := json.Marshal(d)
	if err != nil {
		// Strings, numbers and bytes can always be marshaled.
		panic("configmap: encode directory: " + err.Error())
	}
	return data
}

// Decode parses the output of Encode and verifies it against digest.
func Decode(digest string, data []byte) (d Directory, err error) {
	if json.Unmarshal(data, &d) != nil || d.Digest() != digest || !bytes.Equal(d.Encode(), data) {
		return Directory{}, fmt.Errorf("content does not match digest %.12s: the stored data is corrupt", digest)
	}
	return d, nil
}

// Digest returns the hex-encoded SHA-256 of the paths, modes, group and contents. For an encrypted file, it covers
// neither the recipients nor the path in the repository.
func (d Directory) Digest() string {
	d.Files = slices.Clone(d.Files)
	for i, file := range d.Files {
		if file.Encrypted != nil {
			d.Files[i].Encrypted = &EncryptedFile{Digest: file.Encrypted.Digest}
		}
	}
	sum := sha256.Sum256(d.Encode())
	return hex.EncodeToString(sum[:])
}

// Path returns the location of the directory on the node.
func (d Directory) Path() string { return path.Join(Root, d.Digest()) }

// FindFile returns the file that has a path on the node among some directories, or nil.
func FindFile(directories []Directory, hostPath string) *File {
	for _, d := range directories {
		dir := d.Path()
		if i := slices.IndexFunc(d.Files, func(file File) bool { return path.Join(dir, file.Path) == hostPath }); i >= 0 {
			return &d.Files[i]
		}
	}
	return nil
}

// Directories returns all subdirectories, with parents before their children.
func (d Directory) Directories() []string {
	all := map[string]bool{}
	add := func(name string) {
		for dir := range parentDirs(name) {
			if all[dir] {
				return
			}
			all[dir] = true
		}
	}
	for _, dir := range d.MountPoints {
		if !isInside(dir) {
			continue // Earlier releases stored such mount points.
		}
		add(dir)
		all[dir] = true
	}
	for _, file := range d.Files {
		add(file.Path)
	}
	return slices.Sorted(maps.Keys(all))
}

// isInside reports whether a clean path names an entry below the directory that it is relative to.
func isInside(name string) bool {
	return name != "." && name != ".." && !strings.HasPrefix(name, "../") && !path.IsAbs(name)
}

// parentDirs yields the ancestors of a clean path, nearest first.
func parentDirs(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := strings.LastIndexByte(name, '/'); i > 0 && yield(name[:i]); {
			i = strings.LastIndexByte(name[:i], '/')
		}
	}
}

// Paths returns the set of all file and subdirectory paths.
func (d Directory) Paths() map[string]bool {
	all := map[string]bool{}
	for _, dir := range d.Directories() {
		all[dir] = true
	}
	for _, file := range d.Files {
		all[file.Path] = true
	}
	return all
}

var directoryPathPattern = regexp.MustCompile(regexp.QuoteMeta(Root) + `/([0-9a-f]{64})`)

// ReferencedDigests returns the digests of the directories that a manifest refers to, regardless of its format.
func ReferencedDigests(manifest []byte) (digests []string) {
	for _, found := range directoryPathPattern.FindAllSubmatch(manifest, -1) {
		digests = append(digests, string(found[1]))
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
