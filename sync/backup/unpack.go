package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"filippo.io/age"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rehearsal"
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
	etcd.SnapshotInfo
}

// Unpack writes the snapshot of a backup to rehearsal.DrillSnapshot in dir, if there is room for restoring it there too. The
// error wraps an archive.FormatError if the file is at fault.
func (m *Manager) Unpack(ctx context.Context, reference string, identities []age.Identity, dir string) (Unpacked, error) {
	content, location, err := m.open(ctx, reference)
	if err != nil {
		return Unpacked{Location: reference}, err
	}
	defer content.Close() //nolint:errcheck // The file is only read.
	u := Unpacked{Location: location}
	path := filepath.Join(dir, rehearsal.DrillSnapshot)
	snapshot, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return u, err
	}
	err = u.read(store.NewContextReader(ctx, content), sizeOf(content), identities, func(size int64) (io.Writer, error) {
		return snapshot, m.Space.Check(dir, 2*size+walBytes)
	})
	if err = errors.Join(err, snapshot.Close()); err != nil {
		return u, preferCause(ctx, err)
	}
	err = u.VerifySnapshot(path)
	return u, err
}

// ReadContents reads and checks a backup, but discards its snapshot.
func (m *Manager) ReadContents(ctx context.Context, reference string, identities []age.Identity) (archive.Contents, error) {
	content, _, err := m.open(ctx, reference)
	if err != nil {
		return archive.Contents{}, err
	}
	defer content.Close() //nolint:errcheck // The file is only read.
	return archive.Read(store.NewContextReader(ctx, content), identities, func(int64) (io.Writer, error) { return io.Discard, nil })
}

// walBytes is the size of the two segments of its write-ahead log that etcd allocates at its start.
const walBytes = 128 << 20

// sizeOf returns the size of a regular file, or zero.
func sizeOf(content io.Reader) int64 {
	if file, isFile := content.(*os.File); isFile {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size()
		}
	}
	return 0
}

func (u *Unpacked) read(content io.Reader, size int64, identities []age.Identity, createSnapshot func(int64) (io.Writer, error)) error {
	buffered := bufio.NewReader(content)
	head, err := buffered.Peek(etcd.DatabaseHeaderBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !etcd.IsDatabase(head) {
		contents, err := archive.Read(buffered, identities, createSnapshot)
		if err == nil {
			u.Contents = &contents
		}
		return err
	}
	if size == 0 || size > archive.MaxSnapshotBytes {
		return &archive.FormatError{Reason: fmt.Sprintf("a plain snapshot must be a regular file of at most %d GiB", archive.MaxSnapshotBytes>>30)}
	}
	snapshot, err := createSnapshot(size)
	if err == nil {
		_, err = io.CopyN(snapshot, buffered, size)
	}
	return err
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
