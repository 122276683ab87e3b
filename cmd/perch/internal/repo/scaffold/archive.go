package scaffold

import (
	"archive/tar"
	"bufio"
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

// maxArchiveBytes limits the uncompressed size of an archive of a manifest directory.
const maxArchiveBytes = 64 << 20

// archiveEntry is a file in an archive. Only a regular file has data.
type archiveEntry struct {
	data      []byte
	isRegular bool
}

// ExtractArchive copies a manifest directory from a tar archive, which may be compressed with gzip, into the empty directory
// dir. The archive may have the manifest directory at any depth, as long as it has nothing outside it. ExtractArchive
// returns the links and special files, which it does not extract.
func ExtractArchive(archive io.Reader, dir string) ([]SkippedFile, error) {
	entries, err := readArchive(archive)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(entries))
	prefix := findCommonDir(names)
	var skipped []SkippedFile
	for _, name := range names {
		file, _, isNested := strings.Cut(strings.TrimPrefix(name, prefix), "/")
		switch {
		case isNested && file == "manifests":
			return nil, errors.New("the archive contains more than the manifest directory; create it with `tar -C /etc/kubernetes/manifests -cf - .` on the node")
		case !filepath.IsLocal(file):
			return nil, fmt.Errorf("the archive has the invalid file name %q", name)
		case isNested:
			// The kubelet does not read subdirectories.
			err = os.MkdirAll(filepath.Join(dir, file), 0o700)
		case !entries[name].isRegular:
			skipped = append(skipped, SkippedFile{File: file, Reason: notRegularReason})
		default:
			err = os.WriteFile(filepath.Join(dir, file), entries[name].data, 0o600)
		}
		if err != nil {
			return nil, err
		}
	}
	return skipped, nil
}

// readArchive returns the entries of an archive other than directories, by their clean relative paths.
func readArchive(archive io.Reader) (map[string]archiveEntry, error) {
	data, err := readUncompressed(archive)
	if err != nil {
		return nil, err
	}
	const hint = "; check the command that created it"
	if len(data) == 0 {
		return nil, errors.New("the archive is empty" + hint)
	}
	entries := map[string]archiveEntry{}
	reader := tar.NewReader(bytes.NewReader(data))
	remaining := int64(maxArchiveBytes)
	for {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("not a directory or a complete tar archive: %w"+hint+", which must not use a terminal (ssh -t)", err)
		}
		name := cleanArchivePath(header.Name)
		switch header.Typeflag {
		case tar.TypeDir, tar.TypeXGlobalHeader:
		case tar.TypeLink:
			entries[name] = entries[cleanArchivePath(header.Linkname)]
		case tar.TypeReg:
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
	// archive/tar accepts an archive that is cut off between two files, which would look like a node without some Pods.
	if !bytes.HasSuffix(data, make([]byte, tarTrailerBytes)) {
		return nil, errors.New("the archive is incomplete" + hint)
	}
	return entries, nil
}

// tarTrailerBytes is the size of the two blocks of zeros that end a tar archive.
const tarTrailerBytes = 1024

var errArchiveTooLarge = fmt.Errorf("the archive exceeds %d MiB; it must contain only the manifest directory", maxArchiveBytes>>20)

func readUncompressed(archive io.Reader) ([]byte, error) {
	buffered := bufio.NewReader(archive)
	var reader io.Reader = buffered
	if magic, err := buffered.Peek(2); err == nil && string(magic) == "\x1f\x8b" {
		if reader, err = gzip.NewReader(buffered); err != nil {
			return nil, fmt.Errorf("decompress the archive: %w", err)
		}
	}
	data, err := io.ReadAll(io.LimitReader(reader, maxArchiveBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	if len(data) > maxArchiveBytes {
		return nil, errArchiveTooLarge
	}
	return data, nil
}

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
