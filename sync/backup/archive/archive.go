// Package archive defines the format of a backup: a tar file that is compressed with zstd and, outside the state
// directory, encrypted with age. It has these entries:
//
//	backup.json   the Description
//	files/PATH    the node's file or directory /PATH
//	snapshot.db   the etcd snapshot, as `etcdctl snapshot save` writes it
//
// Backups are stored data. Every later release must read each version of this format.
package archive

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
)

const (
	// Kind and FormatVersion identify the format. Adding a field to the Description does not change the version.
	Kind          = "PerchBackup"
	FormatVersion = 1

	// MaxSnapshotBytes is four times the largest database that etcd recommends.
	MaxSnapshotBytes = 32 << 30
	// MaxFilesBytes limits the total size of the other files, which are held in memory, and MaxFiles their number.
	MaxFilesBytes = 16 << 20
	MaxFiles      = 2000
	// MaxDirectories limits Description.Directories, and MaxIndexBytes the JSON of that and of Description.Files. Both keep a
	// backup within what the first reader of this format accepts.
	MaxDirectories = 2000
	MaxIndexBytes  = maxDescriptionBytes * 3 / 4

	descriptionEntry = "backup.json"
	snapshotEntry    = "snapshot.db"
	filesDir         = "files"
	// windowBytes is the distance over which the compression finds repetitions. The encoder's memory is a multiple of it.
	windowBytes = 1 << 20
)

// Description is the content of backup.json.
type Description struct {
	Kind          string `json:"kind"`
	FormatVersion int    `json:"formatVersion"`
	// Time is when the snapshot was started.
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	// Cluster identifies the cluster by its CA. It is the hexadecimal SHA-256 of that CA's public key.
	Cluster      string `json:"cluster"`
	PerchVersion string `json:"perchVersion"`
	// Commit is the node's confirmed commit. It is empty if there is none.
	Commit string `json:"commit,omitempty"`
	// KubernetesVersion is the version of the node's API server. It is empty if that is unknown.
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	// ManifestDir is the directory among the files that holds the manifests.
	ManifestDir string `json:"manifestDir"`
	// EncryptionConfig is the API server's EncryptionConfiguration among the files. It is empty if there is none.
	EncryptionConfig string `json:"encryptionConfig,omitempty"`
	// DropInDir is the kubelet's --config-dir, without which it does not start. It is empty if there is none.
	DropInDir string `json:"dropInDir,omitempty"`
	// KubeletFiles lists those of the files that the kubelet's settings name, and without which it does not start.
	KubeletFiles []string `json:"kubeletFiles,omitempty"`
	// SELinux is nil if SELinux was disabled, and in the backups of 0.5.0 and earlier.
	SELinux *SELinux `json:"selinux,omitempty"`
	Etcd    Etcd     `json:"etcd"`
	// Files maps the path of each file to its hexadecimal SHA-256.
	Files map[string]string `json:"files"`
	// Directories describes the directories above the files, and the empty ones that a node needs, by their paths. The first
	// backups of this format have none.
	Directories map[string]Directory `json:"directories,omitempty"`
	// Omitted lists the files that could not be included, each with the reason.
	Omitted []string `json:"omitted,omitempty"`
	// Excluded lists the mounted paths that no backup includes, such as logs and those in backup.exclude, each with the reason.
	Excluded []string `json:"excluded,omitempty"`
}

// SELinux records the only label that a restore sets.
type SELinux struct {
	// ContainerFiles lists the files and directories that had the type container_file_t.
	ContainerFiles []string `json:"containerFiles"`
}

// Directory is a directory of the node.
type Directory struct {
	// Mode holds the bits of chmod(2).
	Mode uint32 `json:"mode"`
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
}

// FileMode returns the permissions, and the bits that make a directory sticky or pass its group on.
func (d Directory) FileMode() fs.FileMode {
	header := tar.Header{Mode: int64(d.Mode)}
	return header.FileInfo().Mode() & (fs.ModePerm | fs.ModeSticky | fs.ModeSetgid)
}

// Etcd describes the snapshot and the cluster from which it was taken.
type Etcd struct {
	Version   string   `json:"version"`
	Image     string   `json:"image"`
	ClusterID string   `json:"clusterID"`
	Members   []Member `json:"members"`
	// Revision is read from the snapshot itself.
	Revision  int64 `json:"revision"`
	SizeBytes int64 `json:"sizeBytes"`
	// Hash is the SHA-256 with which the snapshot ends, in hexadecimal. It covers all bytes before it.
	Hash string `json:"hash"`
}

// Member is a member of the etcd cluster.
type Member struct {
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLearner  bool     `json:"learner,omitempty"`
}

// File is a file of the node.
type File struct {
	// Path is clean and absolute.
	Path     string
	Mode     fs.FileMode
	UID, GID int
	Data     []byte
}

// Write writes an unencrypted backup. The snapshot must have the size in the description.
func Write(w io.Writer, description Description, files []File, snapshot io.Reader) error {
	description.Kind = Kind
	description.FormatVersion = FormatVersion
	description.Files = map[string]string{}
	for _, file := range files {
		description.Files[file.Path] = hashFile(file)
	}
	text, err := json.MarshalIndent(description, "", "  ")
	if err != nil {
		return err
	}
	// The fastest level leaves the CPU to the control plane.
	compressor, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes), zstd.WithEncoderConcurrency(2))
	if err != nil {
		return err
	}
	entries := tar.NewWriter(compressor)
	add := func(header tar.Header, content io.Reader) error {
		header.ModTime = description.Time
		if err := entries.WriteHeader(&header); err != nil {
			return err
		}
		_, err := io.Copy(entries, content)
		return err
	}
	err = add(tar.Header{Name: descriptionEntry, Mode: 0o600, Size: int64(len(text) + 1)}, bytes.NewReader(append(text, '\n')))
	for _, entry := range listEntries(description.Directories, files) {
		if err == nil {
			err = add(entry.header, bytes.NewReader(entry.data))
		}
	}
	if err == nil {
		err = add(tar.Header{Name: snapshotEntry, Mode: 0o600, Size: description.Etcd.SizeBytes}, snapshot)
	}
	if err == nil {
		err = entries.Close()
	}
	if closeErr := compressor.Close(); !errors.Is(closeErr, err) {
		err = errors.Join(err, closeErr)
	}
	return err
}

type fileEntry struct {
	header tar.Header
	data   []byte
}

// listEntries returns the entries below filesDir. The content of each directory follows it directly, because tar sets a
// directory's mode as soon as it has left it.
// filesDir is not private itself, so that copying the tree to / cannot change the mode of /.
func listEntries(directories map[string]Directory, files []File) (entries []fileEntry) {
	for path, dir := range directories {
		header := tar.Header{Typeflag: tar.TypeDir, Name: filesDir + path + "/", Mode: int64(dir.Mode), Uid: dir.UID, Gid: dir.GID}
		entries = append(entries, fileEntry{header: header})
	}
	for _, file := range files {
		header := tar.Header{Name: filesDir + file.Path, Mode: int64(file.Mode.Perm()), Uid: file.UID, Gid: file.GID, Size: int64(len(file.Data))}
		entries = append(entries, fileEntry{header, file.Data})
	}
	slices.SortFunc(entries, func(a, b fileEntry) int { return strings.Compare(a.header.Name, b.header.Name) })
	return entries
}

func hashFile(file File) string {
	sum := sha256.Sum256(file.Data)
	return hex.EncodeToString(sum[:])
}
