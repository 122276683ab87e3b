package nodesource

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// maxArchiveBytes limits the uncompressed size of an archive of a manifest directory, and the size of its files.
const maxArchiveBytes = 64 << 20

// tarTrailerBytes is the size of the two blocks of zeros that end a tar archive.
const tarTrailerBytes = 1024

// archive/tar has no names for these entry types of GNU tar (https://www.gnu.org/software/tar/manual/html_node/Standard.html).
const (
	typeGNUDumpDir     = 'D'
	typeGNUVolumeLabel = 'V'
)

const gzipMagic = "\x1f\x8b"

var errArchiveTooLarge = fmt.Errorf("the archive exceeds %d MiB; it must contain only the manifest directory", maxArchiveBytes>>20)

// archiveEntry is a file or directory in an archive. Only a regular file has data.
type archiveEntry struct {
	data      []byte
	isRegular bool
	isDir     bool
}

// ExtractArchive copies a manifest directory from a tar archive, which may be compressed with gzip, into the empty directory
// dir. The archive may have the manifest directory at any depth, as long as it has no files outside it other than metadata
// of macOS. ExtractArchive returns that metadata, and the links and special files, which it does not extract.
func ExtractArchive(archive io.Reader, dir string) ([]SkippedFile, error) {
	entries, err := readArchive(archive)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(entries))
	prefix := findCommonDir(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return entries[name].isDir || isMacMetadata(name) }))
	var skipped []SkippedFile
	for _, name := range names {
		entry := entries[name]
		relative, isInside := strings.CutPrefix(name, prefix)
		file, _, isNested := strings.Cut(relative, "/")
		switch {
		case entry.isDir && (!isInside || file == ""):
		case !isInside:
			skipped = append(skipped, SkippedFile{File: name, Reason: "macOS metadata outside the manifest directory"})
		case isNested && file == "manifests":
			return nil, errors.New("the archive contains more than the manifest directory; create it with `tar -C /etc/kubernetes/manifests -cf - .` on the node")
		case !filepath.IsLocal(file):
			return nil, fmt.Errorf("the archive has the invalid file name %q", name)
		case isNested || entry.isDir:
			// The kubelet does not read subdirectories. ScanDir reports each as a whole.
			err = os.MkdirAll(filepath.Join(dir, file), 0o700)
		case !entry.isRegular:
			skipped = append(skipped, SkippedFile{File: file, Reason: notRegularReason})
		default:
			err = os.WriteFile(filepath.Join(dir, file), entry.data, 0o600)
		}
		if err != nil {
			return nil, err
		}
	}
	return skipped, nil
}

// isMacMetadata reports whether macOS has added a file. Its tar stores the extended attributes of each file and directory
// in a sibling named ._NAME, and the Finder leaves .DS_Store in the directories that it shows.
func isMacMetadata(name string) bool {
	return strings.HasPrefix(path.Base(name), "._") || path.Base(name) == ".DS_Store"
}

// readArchive returns the entries of an archive by their clean relative paths.
func readArchive(archive io.Reader) (map[string]archiveEntry, error) {
	data, err := readUncompressed(archive)
	if err != nil {
		return nil, err
	}
	const hint = "; check the command that created it"
	if len(data) == 0 {
		return nil, errors.New("the archive is empty" + hint + "; if sudo needs a terminal, see the example in `perch init --help`")
	}
	entries := map[string]archiveEntry{}
	unread := bytes.NewBuffer(data)
	reader := tar.NewReader(unread)
	remaining := int64(maxArchiveBytes)
	for {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("not a directory or a complete tar archive, plain or compressed with gzip: %w; "+
				"unpack any other format and pass the directory, or check the command that created the archive, "+
				"which must not use a terminal (ssh -t)", err)
		}
		name := cleanArchivePath(header.Name)
		switch header.Typeflag {
		case tar.TypeXGlobalHeader, typeGNUVolumeLabel:
		case tar.TypeDir, typeGNUDumpDir:
			entries[name] = archiveEntry{isDir: true}
		case tar.TypeLink:
			target, found := entries[cleanArchivePath(header.Linkname)]
			if !found {
				return nil, fmt.Errorf("%q is a hard link to %q, which is not in the archive"+hint, name, header.Linkname)
			}
			// A hard link is extracted as a copy.
			if remaining -= int64(len(target.data)); remaining < 0 {
				return nil, errArchiveTooLarge
			}
			entries[name] = target
		case tar.TypeReg, tar.TypeGNUSparse:
			// A sparse file can be larger than its archive.
			if remaining -= header.Size; remaining < 0 {
				return nil, errArchiveTooLarge
			}
			content, err := io.ReadAll(reader)
			if err != nil {
				return nil, fmt.Errorf("read %q from the archive: %w"+hint, name, err)
			}
			entries[name] = archiveEntry{data: content, isRegular: true}
		default:
			entries[name] = archiveEntry{}
		}
	}
	if !isPadding(unread.Bytes()) {
		return nil, errors.New("the archive is followed by other data, such as a second archive" + hint)
	}
	// archive/tar accepts an archive that is cut off between two files, which would look like a node without some Pods.
	if !bytes.HasSuffix(data, make([]byte, tarTrailerBytes)) {
		return nil, errors.New("the archive is incomplete" + hint)
	}
	return entries, nil
}

func readUncompressed(archive io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(archive, maxArchiveBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	if len(data) > maxArchiveBytes {
		return nil, errArchiveTooLarge
	}
	if bytes.HasPrefix(data, []byte(gzipMagic)) {
		return decompress(bytes.NewBuffer(data))
	}
	return data, nil
}

// decompress reads all members of a gzip file. On standard output, the tar of macOS and BSD pads the compressed data with
// zeros, which compress/gzip would take for an invalid member.
func decompress(compressed *bytes.Buffer) ([]byte, error) {
	var data bytes.Buffer
	var reader gzip.Reader
	for !isPadding(compressed.Bytes()) {
		if err := reader.Reset(compressed); err != nil {
			return nil, fmt.Errorf("decompress the archive: %w", err)
		}
		reader.Multistream(false)
		if _, err := data.ReadFrom(io.LimitReader(&reader, int64(maxArchiveBytes+1-data.Len()))); err != nil {
			return nil, fmt.Errorf("decompress the archive: %w", err)
		}
		if data.Len() > maxArchiveBytes {
			return nil, errArchiveTooLarge
		}
	}
	return data.Bytes(), nil
}

func isPadding(data []byte) bool { return len(bytes.TrimLeft(data, "\x00")) == 0 }

func cleanArchivePath(name string) string { return strings.TrimPrefix(path.Clean("/"+name), "/") }

// findCommonDir returns the longest directory, with its trailing slash, that contains all of the paths.
func findCommonDir(paths []string) string {
	if len(paths) == 0 {
		return ""
	}
	dir, _ := path.Split(paths[0])
	for slices.ContainsFunc(paths, func(name string) bool { return !strings.HasPrefix(name, dir) }) {
		dir, _ = path.Split(strings.TrimSuffix(dir, "/"))
	}
	return dir
}
