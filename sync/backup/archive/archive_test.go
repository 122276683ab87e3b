package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

var (
	exampleSnapshot = []byte(strings.Repeat("the snapshot ", 100))
	exampleFiles    = []File{
		{Path: "/etc/kubernetes/pki/ca.key", Mode: 0o600, Data: []byte("a key")},
		{Path: "/etc/käse/" + strings.Repeat("long ", 40), Mode: 0o644, UID: 1000, GID: 2000, Data: []byte{}},
	}
	exampleDescription = Description{
		Time: time.Date(2026, 3, 1, 6, 0, 0, 0, time.UTC), Node: "cp-1", Cluster: strings.Repeat("3f", 32), PerchVersion: "v1", Commit: "a0a0",
		KubernetesVersion: "1.37.2", ManifestDir: "/etc/kubernetes/manifests", EncryptionConfig: "/etc/kubernetes/encryption.yaml", Omitted: []string{"/a (b)"},
		Etcd: Etcd{
			Version: "3.7.3", Image: "etcd:3.7.3", ClusterID: "c1", Revision: 42, SizeBytes: int64(len(exampleSnapshot)), Hash: "00ff",
			Members: []Member{{Name: "cp-1", PeerURLs: []string{"https://192.0.2.11:2380"}, ClientURLs: []string{"https://192.0.2.11:2379"}, IsLearner: true}},
		},
	}
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeExample(t *testing.T) []byte {
	t.Helper()
	var file bytes.Buffer
	check(t, Write(&file, exampleDescription, exampleFiles, bytes.NewReader(exampleSnapshot)))
	return file.Bytes()
}

func encrypt(t *testing.T, data []byte) ([]byte, age.Identity) {
	t.Helper()
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	check(t, err)
	var file bytes.Buffer
	w, err := age.Encrypt(&file, identity.Recipient())
	check(t, err)
	_, err = w.Write(data)
	check(t, errors.Join(err, w.Close()))
	return file.Bytes(), identity
}

func read(file []byte, identities ...age.Identity) (Contents, []byte, error) {
	var snapshot bytes.Buffer
	contents, err := Read(bytes.NewReader(file), identities, isSnapshot, func(int64) (io.Writer, error) { return &snapshot, nil })
	if contents == nil {
		return Contents{}, snapshot.Bytes(), err
	}
	return *contents, snapshot.Bytes(), err
}

func isSnapshot(head []byte) bool { return bytes.HasPrefix(head, []byte("the snapshot")) }

func isExample(contents Contents, snapshot []byte) bool {
	want := exampleDescription
	want.Kind, want.FormatVersion, want.Files = Kind, 1, contents.Description.Files
	return reflect.DeepEqual(contents, Contents{want, exampleFiles}) && bytes.Equal(snapshot, exampleSnapshot)
}

func TestRead_ReturnsWhatWasWritten(t *testing.T) {
	// This file stands for the backups that users have stored. It must never be written again.
	stored, err := os.ReadFile("testdata/format-1.tar.zst")
	check(t, err)
	encrypted, identity := encrypt(t, writeExample(t))
	for name, file := range map[string][]byte{"plain": writeExample(t), "encrypted": encrypted, "format 1": stored} {
		t.Run(name, func(t *testing.T) {
			if contents, snapshot, err := read(file, identity); err != nil || !isExample(contents, snapshot) {
				t.Errorf("Read() = %+v, %v", contents, err)
			}
		})
	}
}

func TestRead_NoticesAnyDamage(t *testing.T) {
	plain := writeExample(t)
	encrypted, identity := encrypt(t, plain)
	random := rand.New(rand.NewPCG(1, 2))
	for name, file := range map[string][]byte{"plain": plain, "encrypted": encrypted} {
		t.Run(name, func(t *testing.T) {
			for i := range file {
				if _, _, err := read(file[:i], identity); !errors.As(err, new(*FormatError)) {
					t.Fatalf("the first %d of %d bytes: error = %v, want a FormatError", i, len(file), err)
				}
				changed := bytes.Clone(file)
				changed[i] ^= 1 << random.IntN(8)
				// A few bits of a zstd frame have no meaning.
				if contents, snapshot, err := read(changed, identity); err == nil && !isExample(contents, snapshot) {
					t.Fatalf("a change of byte %d was not noticed", i)
				}
			}
		})
	}
}

type entry struct {
	tar.Header
	content string
}

// pack returns an archive with the given entries. It ends after the first one whose Size exceeds its content.
func pack(t *testing.T, entries ...entry) []byte {
	t.Helper()
	var file bytes.Buffer
	compressor, err := zstd.NewWriter(&file)
	check(t, err)
	w := tar.NewWriter(compressor)
	for _, e := range entries {
		e.Size = max(e.Size, int64(len(e.content)))
		check(t, w.WriteHeader(&e.Header))
		_, err := io.WriteString(w, e.content)
		check(t, err)
	}
	_ = w.Close() // It fails if an entry is incomplete.
	check(t, compressor.Close())
	return file.Bytes()
}

func TestRead_RefusesOtherFiles(t *testing.T) {
	named := func(name, content string) entry { return entry{tar.Header{Name: name}, content} }
	describe := func(fields string) entry {
		return named("backup.json", `{"kind": "PerchBackup", "formatVersion": 1, "etcd": {"sizeBytes": 1}`+fields+"}")
	}
	snapshot := named("snapshot.db", "x")
	encrypted, _ := encrypt(t, writeExample(t))
	_, otherIdentity := encrypt(t, nil)
	for name, test := range map[string]struct {
		file []byte
		want string
	}{
		"text":                {[]byte("apiVersion: v1\n"), "not a perch backup"},
		"another key":         {encrypted, "encrypted to other recipients"},
		"no description":      {pack(t, snapshot), "has no backup.json"},
		"no snapshot":         {pack(t, describe("")), "snapshot.db is missing"},
		"two snapshots":       {pack(t, describe(""), snapshot, snapshot), "unexpected entry"},
		"a later version":     {pack(t, named("backup.json", `{"kind": "PerchBackup", "formatVersion": 2, "etcd": []}`)), "version 2, and this perch reads only version 1"},
		"a parent directory":  {pack(t, describe(""), named("files/../../etc/passwd", "x")), "unexpected entry"},
		"an absolute path":    {pack(t, describe(""), named("/etc/passwd", "x")), "unexpected entry"},
		"a link":              {pack(t, describe(""), entry{Header: tar.Header{Name: "files/a", Typeflag: tar.TypeSymlink, Linkname: "/etc"}}), "not a regular file"},
		"an undescribed file": {pack(t, describe(""), snapshot, named("files/a", "x")), "does not match its hash"},
		"a missing file":      {pack(t, describe(`, "files": {"/a": "00"}`), snapshot), "0 of its 1 files"},
		"a bad directory":     {pack(t, describe(`, "directories": {"/a/../etc": {}}`), snapshot), "invalid directory"},
		"a huge snapshot":     {pack(t, entry{Header: tar.Header{Name: "snapshot.db", Size: MaxSnapshotBytes + 1}}), "exceeds the limit of 32 GiB"},
		"a huge file":         {pack(t, entry{Header: tar.Header{Name: "files/a", Size: 1 << 40}}), "exceed the limit"},
		"control characters":  {pack(t, named("\x1b[2J", "")), `"\x1b[2J"`},
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, err := read(test.file, otherIdentity); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error = %v, want %q", err, test.want)
			}
		})
	}
}

func TestRead_DoesNotBlameTheFileForAFailedRead(t *testing.T) {
	reset := errors.New("connection reset")
	file := io.MultiReader(bytes.NewReader(writeExample(t)[:200]), iotest.ErrReader(reset))
	if _, err := Read(file, nil, isSnapshot, func(int64) (io.Writer, error) { return io.Discard, nil }); !errors.Is(err, reset) {
		t.Errorf("error = %v, want %v", err, reset)
	}
}

func TestParseName(t *testing.T) {
	name := exampleDescription.Name()
	for file, want := range map[string]bool{
		"cp-1_3f3f3f3f_20260301T060000Z.tar.zst":              true,
		"cp-1_3f3f3f3f_20260301T060000Z.tar.zst.age":          true,
		".cp-1_3f3f3f3f_20260301T060000Z.tar.zst.age.partial": false,
		"cp-1_3f3f3f3f_20260301T060000Z.tar.zst.keep":         false,
		"old/cp-1_3f3f3f3f_20260301T060000Z.tar.zst":          false,
		"cp-1_3f3f3f3f_20261301T060000Z.tar.zst":              false,
	} {
		if got, ok := ParseName(file); ok != want || (ok && got.String() != name.String()) {
			t.Errorf("ParseName(%q) = %v, %t", file, got, ok)
		}
	}
}
