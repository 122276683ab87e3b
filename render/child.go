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

// childErrorMarker precedes a build error on the child's stderr. It separates the error from kustomize's own output,
// which is ignored.
const childErrorMarker = "\x00error\x00"

// Child runs a single build in a child process and returns the exit code. It limits the process's memory, reads the
// request from in, and writes the result to out and errors to errOut.
func Child(in io.Reader, out, errOut io.Writer) int {
	objects, err := buildInChild(in)
	if err == nil {
		_, err = out.Write(objects)
	}
	if err != nil {
		fmt.Fprint(errOut, childErrorMarker, sanitize.TruncateMiddle(err.Error(), maxErrorBytes)) //nolint:errcheck // A failed write cannot be reported.
		return 1
	}
	return 0
}

func buildInChild(in io.Reader) (objects []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	if err := limitMemory(); err != nil {
		return nil, err
	}
	var request buildRequest
	if err := gob.NewDecoder(in).Decode(&request); err != nil {
		return nil, fmt.Errorf("decode build request: %w", err)
	}
	memory := filesys.MakeFsInMemory()
	for name, content := range request.Files {
		if err := memory.WriteFile(name, content); err != nil {
			return nil, err
		}
	}
	result, err := runKustomize(memory, request.Dir)
	if err != nil {
		return nil, err
	}
	if n := result.Size(); n > defaultLimits.maxObjects {
		return nil, fmt.Errorf("renders %d objects, exceeding the limit of %d", n, defaultLimits.maxObjects)
	}
	return encodeObjects(result)
}

// encodeObjects encodes objects for the parent process.
func encodeObjects(objects resmap.ResMap) ([]byte, error) {
	var out bytes.Buffer
	for _, object := range objects.Resources() {
		text, err := json.Marshal(object)
		if err != nil {
			return nil, err
		}
		out.WriteString("---\n")
		out.Write(strictyaml.FromJSON(text))
		out.WriteByte('\n')
	}
	return out.Bytes(), nil
}
