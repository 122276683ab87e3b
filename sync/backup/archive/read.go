package archive

import (
	"archive/tar"
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/perch-gitops/perch/internal/textfile"
)

const (
	maxDescriptionBytes = 1 << 20
	// maxEntries also counts directories, which tar adds if a person packs a backup again.
	maxEntries = 4 * MaxFiles
	// maxPaddingBytes limits what may follow the last entry. tar pads its output to a multiple of its record size.
	maxPaddingBytes = 1 << 20
)

// ErrEncrypted means that a backup cannot be read with the given identities, of which there may be none.
var ErrEncrypted = errors.New("it is encrypted")

// FormatError means that a file is damaged, truncated or not a backup. Reading it again would not help.
type FormatError struct{ Reason string }

func (e *FormatError) Error() string { return e.Reason }

func newFormatError(format string, args ...any) error {
	return &FormatError{fmt.Sprintf(format, args...)}
}

// Contents holds a backup without its snapshot.
type Contents struct {
	Description Description
	Files       []File
}

// FindFile returns the file with the given path.
func (c Contents) FindFile(path string) (File, bool) {
	if i := slices.IndexFunc(c.Files, func(file File) bool { return file.Path == path }); i >= 0 {
		return c.Files[i], true
	}
	return File{}, false
}

// Read reads a whole backup, which may be encrypted, and checks its files. It writes the snapshot to the result of
// createSnapshot, and nothing else anywhere, so the names in a backup cannot select a place on the node. The caller must
// check the snapshot against Description.Etcd.Hash.
//
// Read also accepts a plain snapshot, which isSnapshot recognizes by its first bytes, and returns no Contents for it. It may be
// compressed or encrypted, as other backup jobs leave it. Its size is passed as -1.
//
// Errors of r and of the snapshot's writer are returned unchanged.
func Read(r io.Reader, identities []age.Identity, isSnapshot func(head []byte) bool, createSnapshot func(size int64) (io.Writer, error)) (*Contents, error) {
	reader := &contentReader{identities: identities, isSnapshot: isSnapshot, createSnapshot: createSnapshot, snapshotSize: -1}
	source := &errorRecorder{reader: r}
	err := reader.read(source, maxLayers)
	switch {
	case source.err != nil:
		return nil, source.err
	case reader.writeErr != nil:
		return nil, reader.writeErr
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return nil, newFormatError("it is truncated")
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, newFormatError("it needs too much memory to decompress; run `zstd -d --long=31`, and pass the result")
	case err != nil && !errors.Is(err, ErrEncrypted) && !errors.As(err, new(*FormatError)):
		return nil, newFormatError("it is damaged or truncated: %v", err)
	case err != nil, reader.isPlain:
		return nil, err
	}
	if err := reader.checkCompleteness(); err != nil {
		return nil, err
	}
	return &reader.contents, nil
}

// errorRecorder tells a failure to read a file from a fault in its content.
type errorRecorder struct {
	reader io.Reader
	err    error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	n, err := r.reader.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // A reader returns io.EOF itself.
		r.err = err
	}
	return n, err
}

// contentReader collects the entries of a backup.
type contentReader struct {
	identities     []age.Identity
	isSnapshot     func(head []byte) bool
	createSnapshot func(size int64) (io.Writer, error)

	// isPlain is true for a snapshot that is in no archive.
	isPlain    bool
	contents   Contents
	filesBytes int64
	// snapshotSize is negative until the snapshot has been found.
	snapshotSize int64
	snapshot     io.Writer
	writeErr     error
}

// read removes at most the given number of layers of encryption and compression, and reads what they contain.
func (c *contentReader) read(r io.Reader, layers int) error {
	content := bufio.NewReader(r)
	head, err := content.Peek(headBytes)
	if len(head) == 0 || (err != nil && err != io.EOF) { //nolint:errorlint // A reader returns io.EOF itself.
		return err
	}
	// The layers come first, because a compressed stream may quote the magic number of its content at the same offset.
	inner, err := openLayer(content, head, c.identities)
	if err != nil {
		return err
	}
	if inner != nil {
		defer inner.Close() //nolint:errcheck // It only frees memory.
	}
	switch {
	case inner != nil && layers > 0:
		return c.read(inner, layers-1)
	case inner == nil && c.isSnapshot(head):
		return c.readPlainSnapshot(content)
	case inner == nil && isTar(head):
		return c.readEntries(content)
	default:
		return newFormatError("it is not a perch backup or a snapshot of etcd; perch reads zstd, gzip, bzip2, and age " +
			"without a passphrase; if another program has encrypted or packed it, open it with that first")
	}
}

func (c *contentReader) readPlainSnapshot(content io.Reader) error {
	c.isPlain = true
	if c.snapshot, c.writeErr = c.createSnapshot(-1); c.writeErr != nil {
		return c.writeErr
	}
	size, err := io.Copy(c, io.LimitReader(content, MaxSnapshotBytes+1))
	if size > MaxSnapshotBytes {
		return newFormatError("it exceeds the limit of %d GiB", MaxSnapshotBytes>>30)
	}
	return err
}

func (c *contentReader) readEntries(content io.Reader) error {
	entries := tar.NewReader(content)
	for range maxEntries {
		header, err := entries.Next()
		if err == io.EOF { //nolint:errorlint // The reader returns io.EOF itself.
			// The checksums of zstd and age are verified only at the end of their streams.
			padding, err := io.Copy(io.Discard, io.LimitReader(content, maxPaddingBytes))
			if padding == maxPaddingBytes {
				return newFormatError("it is not a perch backup: it has data after its last entry")
			}
			return err
		}
		if err == nil {
			err = c.readEntry(header, entries)
		}
		if err != nil {
			return err
		}
	}
	return newFormatError("it has more than %d entries", maxEntries)
}

func (c *contentReader) readEntry(header *tar.Header, content io.Reader) error {
	name := strings.TrimPrefix(header.Name, "./")
	path, isFile := strings.CutPrefix(name, filesDir+"/")
	switch {
	case header.Typeflag == tar.TypeDir:
		return nil
	case header.Typeflag != tar.TypeReg:
		return newFormatError("it is not a perch backup: its entry %.200q is not a regular file; %s", header.Name, extractAdvice)
	case name == descriptionEntry && c.contents.Description.Kind == "":
		return c.readDescription(content)
	case name == snapshotEntry && c.snapshotSize < 0:
		return c.readSnapshot(header.Size, content)
	case isFile && fs.ValidPath(path) && path != ".":
		return c.readFile("/"+path, header, content)
	default:
		return newFormatError("it is not a perch backup: it has the unexpected entry %.200q; %s", header.Name, extractAdvice)
	}
}

func (c *contentReader) readDescription(content io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(content, maxDescriptionBytes))
	if err != nil {
		return err
	}
	// The version is read first, because another version may give a field another type.
	var format struct {
		Kind          string `json:"kind"`
		FormatVersion int    `json:"formatVersion"`
	}
	text = textfile.Decode(text)
	switch err := json.Unmarshal(text, &format); {
	case err != nil:
		return fmt.Errorf("%s: %w", descriptionEntry, err)
	case format.Kind != Kind:
		return newFormatError("it is not a perch backup: %s has the kind %.40q", descriptionEntry, format.Kind)
	case format.FormatVersion != FormatVersion:
		return newFormatError("it has format version %d, and this perch reads only version %d; upgrade perch", format.FormatVersion, FormatVersion)
	}
	return json.Unmarshal(text, &c.contents.Description)
}

func (c *contentReader) readSnapshot(size int64, content io.Reader) error {
	if size > MaxSnapshotBytes {
		return newFormatError("its snapshot exceeds the limit of %d GiB", MaxSnapshotBytes>>30)
	}
	c.snapshotSize = size
	if c.snapshot, c.writeErr = c.createSnapshot(size); c.writeErr != nil {
		return c.writeErr
	}
	_, err := io.Copy(c, content)
	return err
}

// Write passes a part of the snapshot on, and records an error.
func (c *contentReader) Write(p []byte) (n int, _ error) {
	n, c.writeErr = c.snapshot.Write(p)
	return n, c.writeErr
}

func (c *contentReader) readFile(path string, header *tar.Header, content io.Reader) error {
	if header.Size > MaxFilesBytes-c.filesBytes || len(c.contents.Files) == MaxFiles {
		return newFormatError("its files exceed the limit of %d files or %d MiB", MaxFiles, MaxFilesBytes>>20)
	}
	if _, isDuplicate := c.contents.FindFile(path); isDuplicate {
		return newFormatError("it is not a perch backup: it has the file %.200q twice", path)
	}
	c.filesBytes += header.Size
	file := File{Path: path, Mode: header.FileInfo().Mode().Perm(), UID: header.Uid, GID: header.Gid, Data: make([]byte, header.Size)}
	c.contents.Files = append(c.contents.Files, file)
	_, err := io.ReadFull(content, file.Data)
	return err
}

// checkCompleteness compares the entries with the description.
func (c *contentReader) checkCompleteness() error {
	description := c.contents.Description
	switch {
	case description.Kind == "":
		return newFormatError("it is not a perch backup: it has no %s; %s", descriptionEntry, extractAdvice)
	case c.snapshotSize < 0, c.snapshotSize != description.Etcd.SizeBytes:
		return newFormatError("it is damaged: %s is missing, or does not have the size in %s", snapshotEntry, descriptionEntry)
	}
	for path := range description.Directories {
		if relative, isAbsolute := strings.CutPrefix(path, "/"); !isAbsolute || !fs.ValidPath(relative) || relative == "." {
			return newFormatError("it is not a perch backup: it describes the invalid directory %.200q", path)
		}
	}
	for _, file := range c.contents.Files {
		if description.Files[file.Path] != hashFile(file) {
			return newFormatError("it is damaged: the file %.200q does not match its hash", file.Path)
		}
	}
	if len(c.contents.Files) != len(description.Files) {
		return newFormatError("it is damaged: it has %d of its %d files", len(c.contents.Files), len(description.Files))
	}
	return nil
}
