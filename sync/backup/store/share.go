package store

import (
	"context"
	"time"
)

// Share is a Directory whose file system may hang. Its methods then return ErrHung.
type Share struct{ Directory }

// Put implements Store.
func (s Share) Put(ctx context.Context, name string, source Source) error {
	_, err := Watch(ctx, s.Path, ResponseTimeout, func(ctx context.Context, extend func(time.Duration)) (struct{}, error) {
		return struct{}{}, s.put(ctx, name, source, func() { extend(stallTimeout) })
	})
	return err
}

// List implements Store.
func (s Share) List(ctx context.Context) ([]Entry, error) {
	return Watch(ctx, s.Path, ResponseTimeout, func(_ context.Context, extend func(time.Duration)) ([]Entry, error) {
		return s.list(func() { extend(ResponseTimeout) })
	})
}

// Remove implements Store.
func (s Share) Remove(ctx context.Context, name string) error {
	_, err := WatchCall(ctx, s.Path, stallTimeout, func() (struct{}, error) { return struct{}{}, s.Directory.Remove(ctx, name) })
	return err
}
