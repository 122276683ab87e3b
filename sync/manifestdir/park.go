package manifestdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// A restore of etcd parks manifests under names that start with a dot, which the kubelet ignores. A rename is atomic, and
// works on a full disk.
const parkedExtension = ".perch-restore"

func (d *Dir) parkedPath(file string) string { return filepath.Join(d.path, "."+file+parkedExtension) }

// Park durably hides a manifest from the kubelet. It does nothing if the file does not exist.
func (d *Dir) Park(file string) error {
	return d.rename(filepath.Join(d.path, file), d.parkedPath(file))
}

// Unpark durably gives a parked manifest back to the kubelet. It does nothing if the file is not parked.
func (d *Dir) Unpark(file string) error {
	return d.rename(d.parkedPath(file), filepath.Join(d.path, file))
}

func (d *Dir) rename(from, to string) error {
	_, err := os.Lstat(from)
	if err == nil {
		err = os.Rename(from, to)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(d.path) // A killed process may have renamed the file without this.
}

// WriteParked writes a manifest that the kubelet does not see until Unpark.
func (d *Dir) WriteParked(file string, data []byte) error {
	return durable.WriteFile(d.parkedPath(file), data)
}

// RemoveParked removes a manifest that WriteParked has written.
func (d *Dir) RemoveParked(file string) error { return durable.Remove(d.parkedPath(file)) }

// ListParked returns the parked manifests under their real names.
func (d *Dir) ListParked() (parked render.Manifests, err error) {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name, isParked := strings.CutSuffix(entry.Name(), parkedExtension)
		file, isHidden := strings.CutPrefix(name, ".")
		if !isParked || !isHidden {
			continue
		}
		data, err := readFile(d.parkedPath(file))
		if err != nil {
			return nil, err
		}
		manifest, err := d.Parse(file, data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.parkedPath(file), err)
		}
		parked = append(parked, manifest)
	}
	return parked, nil
}
