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

func (l Limits) packLimits() pack.Limits {
	return pack.Limits{
		MaxBytes:         l.FetchBytes,
		MaxObjects:       l.Objects,
		MaxObjectBytes:   l.ObjectBytes,
		MaxReadBlobBytes: l.FileBytes,
		MaxInflatedBytes: l.UnfoldedBytes,
		MaxDeltaDepth:    int(l.DeltaDepth),
	}
}

// addPack stores the pack that produce writes. The pack is validated as it is written to a temporary file, and is
// renamed into place only once it is complete, indexed and synced.
func (c *cache) addPack(ctx context.Context, limits pack.Limits, produce func(io.Writer) error) (*pack.Pack, error) {
	dir := filepath.Join(c.dir, packDir)
	f, err := os.CreateTemp(dir, "tmp_pack_")
	if err != nil {
		return nil, err
	}
	// This is a no-op after a successful rename.
	defer os.Remove(f.Name())
	defer f.Close()
	received, err := receivePack(ctx, f, limits, produce)
	if err != nil || received.Objects == 0 {
		return received, err
	}
	base := filepath.Join(dir, "pack-"+received.Hash.String())
	if err := writeIndex(received, base+".idx"); err != nil {
		return nil, fmt.Errorf("write pack index: %w", err)
	}
	if err := f.Sync(); err != nil {
		return nil, err
	}
	// Rename the pack after writing its index. A pack without an index counts as damage, whereas an index without a
	// pack is simply cleaned up.
	if err := os.Rename(f.Name(), base+".pack"); err != nil {
		return nil, err
	}
	c.store.addPack(received.Hash)
	c.lastFingerprint = computeFingerprint(c.dir)
	return received, durable.SyncDir(dir)
}

// receivePack runs produce and validates its output concurrently, copying it to f.
func receivePack(ctx context.Context, f *os.File, limits pack.Limits, produce func(io.Writer) error) (*pack.Pack, error) {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		var err error
		defer func() { w.CloseWithError(err) }() //nolint:errcheck // CloseWithError never fails.
		defer recoverPanic(&err)
		err = produce(w)
	}()
	received, err := pack.Receive(ctx, f, r, limits)
	// Unblock produce in case it is still writing.
	r.CloseWithError(err) //nolint:errcheck // CloseWithError never fails.
	<-done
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
