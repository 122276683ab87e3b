package render

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"

	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// childSays comes before an error about the input. kustomize's own output comes before it, and is not read.
const childSays = "\x00error\x00"

// Child does one build and nothing else: it reads from in, and writes to out and errors to says. It first limits its process. It returns
// the exit code.
func Child(in io.Reader, out, says io.Writer) int {
	objects, err := childBuild(in)
	if err == nil {
		_, err = out.Write(objects)
	}
	if err != nil {
		fmt.Fprint(says, childSays, sanitize.Middle(err.Error(), mostError)) //nolint:errcheck // there is nobody else to tell
		return 1
	}
	return 0
}

func childBuild(in io.Reader) (objects []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	if err := confine(); err != nil {
		return nil, err
	}
	var j job
	if err := gob.NewDecoder(in).Decode(&j); err != nil {
		return nil, fmt.Errorf("read what to build: %w", err)
	}
	memory := filesys.MakeFsInMemory()
	for name, content := range j.Files {
		if err := memory.WriteFile(name, content); err != nil {
			return nil, err
		}
	}
	built, err := kustomize(memory, j.Dir)
	if err != nil {
		return nil, err
	}
	if n := built.Size(); n > defaultLimits.pods {
		return nil, fmt.Errorf("renders %d objects, more than %d", n, defaultLimits.pods)
	}
	return written(built)
}

// written encodes objects for the parent process.
func written(built resmap.ResMap) ([]byte, error) {
	var all bytes.Buffer
	for _, object := range built.Resources() {
		text, err := json.Marshal(object)
		if err != nil {
			return nil, err
		}
		all.WriteString("---\n")
		all.Write(strictyaml.FromJSON(text))
		all.WriteByte('\n')
	}
	return all.Bytes(), nil
}
