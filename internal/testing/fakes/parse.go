package fakes

import (
	"sync"

	"github.com/perch-gitops/perch/render"
)

var parsed sync.Map // what many worlds have on their disks, by its content

// Parse is render.Parse for thousands of nodes that have the same few files. Nobody changes a manifest.
func Parse(file string, data []byte) (render.Manifest, error) {
	if known, is := parsed.Load(string(data)); is {
		manifest := known.(render.Manifest)
		manifest.File = file
		return manifest, nil
	}
	manifest, err := render.Parse(file, data)
	if err == nil {
		parsed.Store(string(data), manifest)
	}
	return manifest, err
}

var written sync.Map // what they write

// Text is what render.Manifest.Bytes returns.
func Text(m render.Manifest, attempt int) []byte {
	type version struct {
		digest  string
		attempt int
	}
	key := version{m.Digest, attempt}
	known, is := written.Load(key)
	if !is {
		known, _ = written.LoadOrStore(key, m.Bytes(attempt))
	}
	return known.([]byte)
}
