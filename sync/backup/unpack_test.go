package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/bbolt"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/sync/backup/archive"
)

// wrap passes data through an encoder.
func wrap(t *testing.T, data []byte, newEncoder func(io.Writer) (io.WriteCloser, error)) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := newEncoder(&file)
	check(t, err)
	_, err = w.Write(data)
	check(t, errors.Join(err, w.Close()))
	return file.Bytes()
}

func newGzip(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil }
func newZstd(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) }

func unpackBytes(t *testing.T, m *Manager, data []byte, identities ...age.Identity) (Unpacked, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, data, 0o600))
	return m.Unpack(t.Context(), path, identities, t.TempDir())
}

func TestManager_UnpacksWhatOtherJobsWrite(t *testing.T) {
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	check(t, err)
	newAge := func(w io.Writer) (io.WriteCloser, error) { return age.Encrypt(w, identity.Recipient()) }
	newArmor := func(w io.Writer) (io.WriteCloser, error) { return armor.NewWriter(w), nil }
	snapshot := newSnapshot(t, 7)
	for name, file := range map[string][]byte{
		"a snapshot":                   snapshot,
		"gzip":                         wrap(t, snapshot, newGzip),
		"zstd and age":                 wrap(t, wrap(t, snapshot, newZstd), newAge),
		"zstd and armored age":         wrap(t, wrap(t, wrap(t, snapshot, newZstd), newAge), newArmor),
		"a copied database":            newDatabase(t, 7),
		"a compressed copied database": wrap(t, newDatabase(t, 7), newGzip),
	} {
		t.Run(name, func(t *testing.T) {
			unpacked, err := unpackBytes(t, &Manager{}, file, identity)
			if err != nil || unpacked.Revision != 7 || unpacked.SizeBytes != int64(len(snapshot)) || (unpacked.Caveat() != "") != strings.Contains(name, "copied") {
				t.Errorf("Unpack() = %+v, %v", unpacked, err)
			}
		})
	}
}

func TestManager_CallsOnlyDamagedFilesDamaged(t *testing.T) {
	snapshot := newSnapshot(t, 7)
	flipped := bytes.Clone(snapshot)
	flipped[len(flipped)/2] ^= 1
	newTar := func(w io.Writer) (io.WriteCloser, error) {
		entries := tar.NewWriter(w)
		return entries, entries.WriteHeader(&tar.Header{Name: "backup/etcd.db", Size: int64(len(snapshot))})
	}
	foreignPath := filepath.Join(t.TempDir(), "meta.db")
	db, err := bbolt.Open(foreignPath, 0o600, &bbolt.Options{NoSync: true})
	check(t, err)
	check(t, db.Close())
	foreign, err := os.ReadFile(foreignPath)
	check(t, err)
	for name, test := range map[string]struct {
		file []byte
		want string
	}{
		"a changed byte":             {flipped, "it is damaged"},
		"a cut at the end of a page": {snapshot[:4*os.Getpagesize()], "it is damaged"},
		"a cut within a page":        {snapshot[:len(snapshot)-1], "it is damaged"},
		"a cut in compressed data":   {wrap(t, snapshot, newGzip)[:100], "it is truncated"},
		"another program's archive":  {wrap(t, wrap(t, snapshot, newTar), newGzip), "extract that with `tar -xf`"},
		"another program's database": {foreign, "it is the database of another program"},
		"zip":                        {[]byte("PK\x03\x04..."), "perch reads zstd, gzip, bzip2"},
		"a passphrase":               {[]byte("age-encryption.org/v1\n-> scrypt ..."), "age without a passphrase"},
		"a window of 128 MiB":        {[]byte("\x28\xb5\x2f\xfd\x00\x88\x09\x00\x00x"), "zstd -d --long"},
		"an unknown format":          {[]byte("\x85\x01\x0c\x03"), "open it with that first"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := unpackBytes(t, &Manager{}, test.file)
			if !errors.As(err, new(*archive.FormatError)) || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "damaged") != (test.want == "it is damaged") {
				t.Errorf("error = %v, want %q", err, test.want)
			}
		})
	}
}

func TestSnapshotWriter_ChecksTheSpaceAsASnapshotGrows(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Create(dir + "/snapshot.db")
	check(t, err)
	defer file.Close()
	w := &snapshotWriter{file: file, space: headroom.Disk{Thresholds: []string{"99.9%"}, KubeletDirs: []string{dir}}, reservedBytes: 2}
	_, err = w.Write([]byte("ab"))
	check(t, err)
	if _, err := w.Write([]byte("c")); !errors.As(err, new(*headroom.SpaceError)) {
		t.Errorf("a write beyond the expected size: %v, want a SpaceError", err)
	}
}
