package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"filippo.io/age"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
)

// Unpacked is a backup or a plain snapshot whose snapshot has been written to a directory and verified.
type Unpacked struct {
	// Location is the path or the URL of the file.
	Location string
	// Contents is nil for a plain snapshot.
	Contents *archive.Contents
	// Hash is the hash with which the snapshot ends.
	Hash      string
	SizeBytes int64
	// IsCopiedDatabase is true for a copy of member/snap/db, which has no hash of its own.
	IsCopiedDatabase bool
	etcd.SnapshotInfo
}

// Caveat returns what an operator should know about the file, or an empty string.
func (u Unpacked) Caveat() string {
	if !u.IsCopiedDatabase {
		return ""
	}
	return "it is a copy of etcd's database file, which has no checksum and may lack the member's last writes"
}

// Unpack writes the snapshot of a backup to drill.SnapshotFile in dir, if there is room for restoring it there too. The
// error wraps an archive.FormatError if the file is at fault.
func (m *Manager) Unpack(ctx context.Context, reference string, identities []age.Identity, dir string) (Unpacked, error) {
	content, location, err := m.open(ctx, reference)
	if err != nil {
		return Unpacked{Location: reference}, err
	}
	defer content.Close() //nolint:errcheck // The file is only read.
	u := Unpacked{Location: location}
	path := filepath.Join(dir, drill.SnapshotFile)
	snapshot, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return u, err
	}
	u.Contents, err = archive.Read(store.NewContextReader(ctx, content), identities, etcd.IsDatabase, func(size int64) (io.Writer, error) {
		w := &snapshotWriter{file: snapshot, space: m.Space}
		return w, w.reserve(max(size, sizeOf(content)))
	})
	if err == nil && u.Contents == nil {
		u.IsCopiedDatabase, err = etcd.CompleteSnapshot(snapshot)
	}
	if err = errors.Join(err, snapshot.Close()); err != nil {
		return u, preferCause(ctx, err)
	}
	err = u.VerifySnapshot(path)
	return u, err
}

// ReadHash returns the Hash that Unpack would find, without writing a file.
func (m *Manager) ReadHash(ctx context.Context, reference string, identities []age.Identity) (string, error) {
	content, _, err := m.open(ctx, reference)
	if err != nil {
		return "", err
	}
	defer content.Close() //nolint:errcheck // The file is only read.
	return etcd.HashSnapshot(func(w io.Writer) error {
		_, err := archive.Read(store.NewContextReader(ctx, content), identities, etcd.IsDatabase, func(int64) (io.Writer, error) { return w, nil })
		return err
	})
}

// ReadContents reads and checks a backup, but discards its snapshot.
func (m *Manager) ReadContents(ctx context.Context, reference string, identities []age.Identity) (archive.Contents, error) {
	content, _, err := m.open(ctx, reference)
	if err != nil {
		return archive.Contents{}, err
	}
	defer content.Close() //nolint:errcheck // The file is only read.
	contents, err := archive.Read(store.NewContextReader(ctx, content), identities, etcd.IsDatabase, func(int64) (io.Writer, error) { return io.Discard, nil })
	if err != nil {
		return archive.Contents{}, err
	}
	if contents == nil {
		return archive.Contents{}, errors.New("it is only a snapshot; put the cluster's certificates and manifests in place yourself, and run the command again")
	}
	return *contents, nil
}

const (
	// WALBytes is the size of the two segments of its write-ahead log that etcd allocates at its start.
	WALBytes = 128 << 20
	// spaceStepBytes is how much of a snapshot of unknown size is written between two checks of the free space.
	spaceStepBytes = 16 << 20
)

// snapshotWriter writes a snapshot as long as there is room for restoring it beside the file.
type snapshotWriter struct {
	file  *os.File
	space headroom.Disk
	// reservedBytes is the size of the largest snapshot for which there is known to be room.
	writtenBytes, reservedBytes int64
}

func (w *snapshotWriter) reserve(size int64) error {
	w.reservedBytes = size
	return w.space.Check(filepath.Dir(w.file.Name()), 2*size+WALBytes-w.writtenBytes)
}

func (w *snapshotWriter) Write(p []byte) (int, error) {
	if end := w.writtenBytes + int64(len(p)); end > w.reservedBytes {
		if err := w.reserve(end + spaceStepBytes); err != nil {
			return 0, err
		}
	}
	n, err := w.file.Write(p)
	w.writtenBytes += int64(n)
	return n, err
}

// sizeOf returns the size of a regular file, or zero.
func sizeOf(content io.Reader) int64 {
	if file, isFile := content.(*store.File); isFile {
		return file.SizeBytes
	}
	return 0
}

// VerifySnapshot checks the snapshot at path, and sets its size, its hash and its SnapshotInfo.
func (u *Unpacked) VerifySnapshot(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	u.SizeBytes = info.Size()
	u.Hash, err = etcd.VerifySnapshot(path)
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	if err == nil && u.Contents != nil && u.Hash != u.Contents.Description.Etcd.Hash {
		err = errors.New("its snapshot is not the one that it describes")
	}
	if err == nil {
		u.SnapshotInfo, err = etcd.InspectSnapshot(path)
	}
	if errors.Is(err, etcd.ErrForeignDatabase) {
		return &archive.FormatError{Reason: "it is the database of another program; pass a snapshot of etcd, or a copy of its member/snap/db"}
	}
	if err != nil {
		return &archive.FormatError{Reason: "it is damaged: " + err.Error()}
	}
	return nil
}

// readKeys returns the encryption keys in a backup. They are unknown for a plain snapshot, and for a backup of a node without
// an API server.
func (u Unpacked) readKeys() keyring.Keyring {
	if u.Contents == nil || u.Contents.Description.EncryptionConfig == "" {
		return keyring.Keyring{}
	}
	// A backup that lacks its configuration has no keys.
	file, _ := u.Contents.FindFile(u.Contents.Description.EncryptionConfig)
	config, _ := controlplane.ParseEncryptionConfig(file.Data)
	return keyring.FromEncryptionConfig(config)
}
