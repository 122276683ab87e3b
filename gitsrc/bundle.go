package gitsrc

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// bundle is an open Git bundle: a text header that lists refs, followed by a pack (gitformat-bundle). It has no signature of
// its own, and is trusted no more than a server.
type bundle struct {
	file *os.File
	// pack is positioned at the start of the pack.
	pack *bufio.Reader
	refs []remote.Ref
}

const createBundleHint = "create a full bundle with `git bundle create FILE BRANCH` in a complete clone"

// bundleError reports a file that is not a usable bundle. It matches ErrCorrupt, because only a new file can help.
type bundleError struct{ problem string }

func (e *bundleError) Error() string        { return e.problem + "; " + createBundleHint }
func (e *bundleError) Is(target error) bool { return target == ErrCorrupt }

// openBundle opens a bundle and reads its header.
func openBundle(path string, maxHeaderBytes int64) (*bundle, error) {
	file, err := os.Open(path) //nolint:gosec // The path is source.url.
	if err != nil {
		return nil, err
	}
	b := &bundle{file: file, pack: bufio.NewReader(file)}
	if err := b.readHeader(maxHeaderBytes); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (b *bundle) close() { _ = b.file.Close() } // The file is only read.

func (b *bundle) readHeader(maxBytes int64) error {
	for size, isFirst := int64(0), true; ; isFirst = false {
		data, err := b.pack.ReadSlice('\n')
		line := strings.TrimSuffix(string(data), "\n")
		size += int64(len(data))
		hash, name, _ := strings.Cut(line, " ")
		switch {
		case err != nil && err != io.EOF && err != bufio.ErrBufferFull:
			return err
		case isFirst && line != "# v2 git bundle" && line != "# v3 git bundle":
			return &bundleError{"the file is neither a Git repository nor a bundle"}
		case strings.HasPrefix(line, "-"):
			return &bundleError{fmt.Sprintf("the bundle is incremental: it requires commit %.12s, so a node that missed an earlier bundle could not read it",
				sanitize.Text(line[1:], maxSubjectBytes))}
		case err != nil:
			return &bundleError{"the header of the bundle is incomplete"}
		case size > maxBytes:
			return &LimitError{What: "bytes in the ref list", Limit: maxBytes}
		case isFirst, line == "@object-format=sha1":
		case line == "":
			return nil
		case strings.HasPrefix(line, "@"):
			return &bundleError{fmt.Sprintf("the bundle requires the unsupported capability %q", sanitize.Text(line, maxSubjectBytes))}
		case !plumbing.IsHash(hash) || name == "" || strings.ContainsFunc(name, sanitize.IsControl):
			return &bundleError{fmt.Sprintf("the header of the bundle has the invalid line %q", sanitize.Text(line, maxSubjectBytes))}
		default:
			b.refs = append(b.refs, remote.Ref{Name: name, Hash: plumbing.NewHash(hash)})
		}
	}
}

// fileUpstream is a local path, which may hold a repository or a bundle. That is decided for each request, because the path
// need not exist when the agent starts.
type fileUpstream struct {
	localUpstream
	maxHeaderBytes int64
	// lastBundle describes the file when hasNewBundle was last called.
	lastBundle os.FileInfo
}

// statBundle returns nil unless the path is a regular file.
func (f *fileUpstream) statBundle() os.FileInfo {
	if info, err := os.Stat(f.dir); err == nil && info.Mode().IsRegular() {
		return info
	}
	return nil
}

// hasNewBundle reports whether the file has been modified or replaced since the last call.
func (f *fileUpstream) hasNewBundle() bool {
	last, current := f.lastBundle, f.statBundle()
	f.lastBundle = current
	if last == nil || current == nil {
		return current != nil
	}
	return !os.SameFile(last, current) || last.Size() != current.Size() || !last.ModTime().Equal(current.ModTime())
}

// Refs implements upstream.
func (f *fileUpstream) Refs(ctx context.Context, prefix string) (found []remote.Ref, err error) {
	if f.statBundle() == nil {
		return f.localUpstream.Refs(ctx, prefix)
	}
	b, err := openBundle(f.dir, f.maxHeaderBytes)
	if err != nil {
		return nil, err
	}
	defer b.close()
	for _, ref := range b.refs {
		if strings.HasPrefix(ref.Name, prefix) {
			found = append(found, ref)
		}
	}
	return found, nil
}

// Fetch implements upstream. A bundle has only one pack, which is always written whole.
func (f *fileUpstream) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, opts fetchOptions, w io.Writer) error {
	if f.statBundle() == nil {
		return f.localUpstream.Fetch(ctx, want, haves, opts, w)
	}
	b, err := openBundle(f.dir, f.maxHeaderBytes)
	if err != nil {
		return err
	}
	defer b.close()
	_, err = b.pack.WriteTo(w)
	return err
}
