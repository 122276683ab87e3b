//go:build crash

package crash

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// set is what a folder of manifests means: the digest of each Pod by file. It is worked out here once more, from
// the words of docs/development/internals.md, so that the product does not judge itself.
type set map[string]string

// digest names the set as a revision.
func (s set) digest() string {
	h := sha256.New()
	for _, file := range slices.Sorted(maps.Keys(s)) {
		for _, text := range []string{file, s[file]} {
			h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(text))))
			h.Write([]byte(text))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

func (s set) String() string {
	var all []string
	for _, file := range slices.Sorted(maps.Keys(s)) {
		all = append(all, file+"="+s[file][:8])
	}
	return "[" + strings.Join(all, " ") + "]"
}

// readSet reads the manifests that the kubelet would, without those that are not perch's. Each has to be a whole Pod, and
// one that bears a stamp has to be what the stamp says.
func readSet(dir string) (set, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	found, problems := set{}, []error(nil)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.Name() == foreignFile || strings.HasSuffix(entry.Name(), temporaryExtension) {
			continue
		}
		digest, err := readPod(filepath.Join(dir, entry.Name()))
		problems = append(problems, err)
		found[entry.Name()] = digest
	}
	return found, errors.Join(problems...)
}

// readPod returns the digest of the Pod that a file defines.
func readPod(path string) (string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	var pod struct {
		Kind     string
		Metadata struct{ Annotations map[string]string }
	}
	var document map[string]any
	if err := errors.Join(yaml.Unmarshal(data, &pod), yaml.Unmarshal(data, &document)); err != nil || pod.Kind != "Pod" {
		return "", fmt.Errorf("%s is no whole manifest (%v): %q", filepath.Base(path), err, data)
	}
	metadata, _ := document["metadata"].(map[string]any)
	if pod.Metadata.Annotations["perch/digest"] != "" {
		delete(metadata, "uid") // of a Pod that is updated in place
	}
	if annotations, ok := metadata["annotations"].(map[string]any); ok {
		delete(annotations, "perch/digest")
		delete(annotations, "perch/attempt")
		if len(annotations) == 0 {
			delete(metadata, "annotations")
		}
	}
	digest, err := digestOf(document)
	if stamped := pod.Metadata.Annotations["perch/digest"]; err == nil && stamped != "" && stamped != digest {
		err = fmt.Errorf("%s has the stamp of another content: %q", filepath.Base(path), data)
	}
	return digest, err
}

func digestOf(document map[string]any) (string, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(document); err != nil {
		return "", err
	}
	sum := sha256.Sum256(bytes.TrimSuffix(text.Bytes(), []byte("\n")))
	return hex.EncodeToString(sum[:]), nil
}

var mounted = regexp.MustCompile(`/etc/kubernetes/perch/volumes/([0-9a-f]{64})`)

// filesOf looks whether a Pod finds the file that it mounts. It says the Pod's image.
func filesOf(r *rig, manifest string) error {
	data, err := os.ReadFile(filepath.Join(r.manifests(), manifest))
	if err != nil {
		return err
	}
	for _, digest := range mounted.FindAllSubmatch(data, -1) {
		image, err := os.ReadFile(filepath.Join(r.volumes(), string(digest[1]), "image"))
		if err != nil || !bytes.Contains(data, append([]byte("image: "), image...)) {
			return fmt.Errorf("%s mounts a file that says %q: %v", manifest, image, err)
		}
	}
	return nil
}

// folders returns the names of those that Pods mount in place of ConfigMaps. Each is the digest of what it holds, so one that is there in a part only shows.
func folders(r *rig) (names []string, err error) {
	entries, err := os.ReadDir(r.volumes())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.Name() == filepath.Base(temporaryVolumes) {
			continue
		}
		names = append(names, entry.Name())
		digest, digestErr := digestOfFolder(filepath.Join(r.volumes(), entry.Name()))
		if digestErr == nil && digest != entry.Name() {
			digestErr = fmt.Errorf("of the folder %.12s there is a part only", entry.Name())
		}
		err = errors.Join(err, digestErr)
	}
	return names, err
}

func digestOfFolder(dir string) (string, error) {
	type file struct {
		Path string `json:"path"`
		Mode int    `json:"mode"`
		Data []byte `json:"data"`
	}
	var all struct {
		Files []file `json:"files"`
	}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		all.Files = append(all.Files, file{name, 0o644, data}) // whatever the mode is: a copy of a disk does not keep it
		return err
	})
	text, encodeErr := json.Marshal(all)
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), errors.Join(err, encodeErr)
}

// leftovers returns the temporary files on a node.
func leftovers(node string) ([]string, error) {
	var left []string
	err := filepath.WalkDir(node, func(path string, entry fs.DirEntry, err error) error {
		name := filepath.Base(path)
		if err == nil && (strings.HasPrefix(name, ".") || strings.HasPrefix(name, "tmp_") || strings.HasSuffix(name, ".new")) {
			relative, _ := filepath.Rel(node, path)
			left = append(left, relative)
		}
		return err
	})
	return left, err
}
