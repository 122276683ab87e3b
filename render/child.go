package render

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// buildRequest is the input of one build in the child process: an overlay and the files that it may read.
type buildRequest struct {
	Dir   string
	Files map[string][]byte
}

// responseHeader precedes the result of each build on the child's stdout.
type responseHeader struct {
	// Size is the length of the result in bytes.
	Size uint32
	// IsError is true if the result is an error message instead of the objects.
	IsError bool
	// IsLast is true if the process must not get another request.
	IsLast bool
}

// maxReusedMemoryBytes is the memory above which a child process is replaced. The kernel's limit counts all memory that
// the process has ever mapped, so a large build could otherwise make a later one fail.
const maxReusedMemoryBytes = maxChildMemoryBytes / 4

// Child runs builds in a child process until its input ends, and returns the exit code. It limits the process's memory,
// reads requests from in, and writes the responses to out. Failures that are not those of a build go to errOut.
func Child(in io.Reader, out, errOut io.Writer) int {
	if err := serveBuilds(in, out); err != nil {
		fmt.Fprintln(errOut, err) //nolint:errcheck // A failed write cannot be reported.
		return 1
	}
	return 0
}

func serveBuilds(in io.Reader, out io.Writer) error {
	if err := limitMemory(); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	requests := gob.NewDecoder(in)
	for count := 0; ; count++ {
		var request buildRequest
		if err := requests.Decode(&request); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("decode build request: %w", err)
		}
		if count == 1 {
			// A series of builds leaves much garbage, and keeps little. The limit on memory still applies.
			debug.SetGCPercent(400)
		}
		header, result := respond(request)
		if err := binary.Write(out, binary.BigEndian, header); err != nil {
			return err
		}
		if _, err := out.Write(result); err != nil {
			return err
		}
	}
}

// respond runs a build, and returns its response.
func respond(request buildRequest) (responseHeader, []byte) {
	result, hasPanicked, err := buildInChild(request)
	if err != nil {
		result = []byte(sanitize.TruncateMiddle(err.Error(), maxErrorBytes))
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	// Loading kustomize's schema takes longer than most builds, so it is kept. The walker rejects the field that replaces it.
	hasOtherSchema := openapi.GetSchemaVersion() != openapi.DefaultOpenAPI
	return responseHeader{
		Size:    uint32(len(result)), //nolint:gosec // The limit on memory is far below 4 GiB.
		IsError: err != nil,
		IsLast:  hasPanicked || hasOtherSchema || memory.Sys > maxReusedMemoryBytes,
	}, result
}

func buildInChild(request buildRequest) (objects []byte, hasPanicked bool, err error) {
	defer func() {
		if r := recover(); r != nil {
			hasPanicked = true
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	memory := filesys.MakeFsInMemory()
	for name, content := range request.Files {
		if err := memory.WriteFile(name, content); err != nil {
			return nil, false, err
		}
	}
	result, err := buildObjects(memory, request.Dir)
	if err != nil {
		return nil, false, err
	}
	if n := result.Size(); n > defaultLimits.maxObjects {
		return nil, false, fmt.Errorf("renders %d objects, exceeding the limit of %d", n, defaultLimits.maxObjects)
	}
	objects, err = encodeObjects(result)
	return objects, false, err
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
