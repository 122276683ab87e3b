package fakes

import (
	"sync"

	"github.com/perch-gitops/perch/render"
)

// parseCache holds parsed manifests, keyed by their content.
var parseCache sync.Map

// Parse is render.Parse with a cache, for thousands of nodes that have the same few files. Callers must not modify the
// result.
func Parse(file string, data []byte) (render.Manifest, error) {
	if cached, ok := parseCache.Load(string(data)); ok {
		manifest := cached.(render.Manifest)
		manifest.File = file
		return manifest, nil
	}
	manifest, err := render.Parse(file, data)
	if err == nil {
		parseCache.Store(string(data), manifest)
	}
	return manifest, err
}

// encodeCache holds encoded manifests, keyed by digest and attempt.
var encodeCache sync.Map

// Encode is render.Manifest.Bytes with a cache.
func Encode(m render.Manifest, attempt int) []byte {
	type version struct {
		digest  string
		attempt int
	}
	key := version{m.Digest, attempt}
	cached, ok := encodeCache.Load(key)
	if !ok {
		cached, _ = encodeCache.LoadOrStore(key, m.Bytes(attempt))
	}
	return cached.([]byte)
}
