package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/packaging"
)

// These are the modes that the packages use. The configuration contains only the paths of secrets.
const (
	configDirMode  = 0o755
	configFileMode = 0o644
)

// configFile is the agent configuration as it was on disk when setup started.
type configFile struct {
	// path has its symbolic links resolved, so that a write does not replace a link.
	path    string
	content []byte
	// info is nil if the file does not exist.
	info fs.FileInfo
}

func readConfigFile(path string) (configFile, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(path); err == nil {
			return configFile{}, fmt.Errorf("%s is a symbolic link to a missing file", path)
		}
		return configFile{path: path}, nil
	}
	if err != nil {
		return configFile{}, err
	}
	f := configFile{path: resolved}
	if f.info, err = os.Stat(resolved); err != nil {
		return configFile{}, err
	}
	f.content, err = os.ReadFile(resolved) //nolint:gosec // The operator selects the file.
	return f, err
}

// parse returns the file as a document. A missing file starts as the one that the packages install.
func (f configFile) parse() (*document, error) {
	content := f.content
	if f.info == nil {
		content = []byte(packaging.Configuration)
	}
	d, err := parseDocument(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	return d, nil
}

// replace atomically replaces the file, and keeps its owner and mode. It fails if the file was edited in the meantime.
func (f configFile) replace(content []byte) error {
	dir := filepath.Dir(f.path)
	if err := os.MkdirAll(dir, configDirMode); err != nil { //nolint:gosec // The files have their own modes.
		return err
	}
	mode := fs.FileMode(configFileMode)
	if f.info != nil {
		mode = f.info.Mode().Perm()
	}
	pending, err := renameio.NewPendingFile(f.path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(mode))
	if err != nil {
		return err
	}
	defer pending.Cleanup() //nolint:errcheck // It has no effect after a successful rename.
	if _, err := pending.Write(content); err != nil {
		return err
	}
	if f.info != nil {
		owner := f.info.Sys().(*syscall.Stat_t) //nolint:errcheck // This is the type on every supported system.
		if err := pending.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
			return err
		}
	}
	current, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !bytes.Equal(current, f.content) {
		return fmt.Errorf("%s was modified while this command was running; run it again", f.path)
	}
	if err := pending.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}
