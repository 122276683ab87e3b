package gitsrc

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"github.com/perch-gitops/perch/gitsrc/pack"
	"github.com/perch-gitops/perch/internal/durable"
)

func (l Limits) bounds() pack.Limits {
	return pack.Limits{MaxBytes: l.FetchBytes, MaxObjects: l.Objects, MaxObjectBytes: l.ObjectBytes, MaxInflatedBytes: l.UnfoldedBytes, MaxDeltaDepth: int(l.DeltaDepth)}
}

// addPack stores the pack that fill writes. It is checked in its temporary file as it arrives, and appears under its name whole,
// indexed and synced, or not at all.
func (c *cache) addPack(ctx context.Context, bounds pack.Limits, fill func(io.Writer) error) (*pack.Pack, error) {
	dir := filepath.Join(c.dir, packDir)
	f, err := os.CreateTemp(dir, "tmp_pack_")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name()) // gone already when all went well
	defer f.Close()
	received, err := receive(ctx, f, bounds, fill)
	if err != nil || received.Objects == 0 {
		return received, err
	}
	base := filepath.Join(dir, "pack-"+received.Hash.String())
	if err := writeIndex(received, base+".idx"); err != nil {
		return nil, fmt.Errorf("write the index of a pack: %w", err)
	}
	if err := f.Sync(); err != nil {
		return nil, err
	}
	// After its index: a pack without one is damage, an index without a pack
	// is swept away.
	if err := os.Rename(f.Name(), base+".pack"); err != nil {
		return nil, err
	}
	c.reload()
	return received, durable.SyncDir(dir)
}

// receive checks what fill writes while it does.
func receive(ctx context.Context, f *os.File, bounds pack.Limits, fill func(io.Writer) error) (*pack.Pack, error) {
	r, w := io.Pipe()
	filled := make(chan struct{})
	go func() {
		defer close(filled)
		var err error
		defer func() { w.CloseWithError(err) }() //nolint:errcheck // never fails
		defer caught(&err)
		err = fill(w)
	}()
	received, err := pack.Receive(ctx, f, r, bounds)
	r.CloseWithError(err) //nolint:errcheck // never fails; ends fill, should it write on
	<-filled
	return received, err
}

func writeIndex(p *pack.Pack, path string) error {
	out, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithPermissions(0o600))
	if err != nil {
		return err
	}
	defer out.Cleanup()
	if err := p.WriteIndex(out); err != nil {
		return err
	}
	return out.CloseAtomicallyReplace()
}
