package watcher

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// list reads the whole folder, over and over.
func (w *Watcher) list(ctx context.Context) {
	held := false
	for {
		pods := w.listing()
		if held && pods == 0 && w.listing() == 0 && w.listing() == 0 { // a listing beside a rename may miss the file
			w.fault(Emptied, "a listing finds no Pod")
		}
		held = held || pods > 0
		if ctx.Err() != nil {
			return
		}
	}
}

// listing reads every file once and returns how many Pods there are.
func (w *Watcher) listing() int {
	entries, err := os.ReadDir(w.folder)
	if err != nil {
		w.fault(Moved, "list: %v", err)
	}
	fileOf := map[string]string{}
	for _, entry := range entries {
		name := entry.Name()
		if !entry.Type().IsRegular() {
			w.fault(Irregular, "%s: %v", name, entry.Type())
		}
		if strings.HasPrefix(name, ".") {
			continue
		}
		pod := w.read(name)
		if other, twice := fileOf[pod]; twice && other != name && pod != "" {
			w.fault(Duplicate, "%s and %s both define %s", other, name, pod)
		}
		fileOf[pod] = name
	}
	delete(fileOf, "")
	w.count(func(r *Report) { r.Listings++ })
	return len(fileOf)
}

// read decodes a file as the kubelet does, and returns the Pod's namespace and name. That it is gone meanwhile is no fault.
func (w *Watcher) read(name string) string {
	data, err := os.ReadFile(filepath.Join(w.folder, name))
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		w.fault(Irregular, "%s: %v", name, err)
		return ""
	}
	w.mutex.Lock()
	w.report.Reads++
	known := w.decoded[name]
	w.mutex.Unlock()
	if known.pod != "" && bytes.Equal(known.data, data) { // decoding the same bytes again would only make the listings rarer
		return known.pod
	}
	manifest, err := render.Parse(name, data)
	if err != nil {
		w.fault(Invalid, "%v", err)
		return ""
	}
	if manifest.Stamp.Digest != manifest.Digest {
		w.fault(Partial, "%s says that it is %.12s, and is %.12s", name, manifest.Stamp.Digest, manifest.Digest)
	}
	if err := w.judge(manifest); err != nil {
		w.fault(Invalid, "%s: %v", name, err)
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.report.Decoded++
	w.decoded[name] = decoded{data, manifest.String()}
	return manifest.String()
}

// judge asks podcheck, which accepts nothing that the kubelet refuses, about each content once.
func (w *Watcher) judge(manifest render.Manifest) error {
	w.mutex.Lock()
	err, known := w.judged[manifest.Digest]
	w.mutex.Unlock()
	if known {
		return err
	}
	_, err = podcheck.Check(manifest.Content(), "cp-1")
	w.mutex.Lock()
	w.judged[manifest.Digest] = err
	w.mutex.Unlock()
	return err
}
