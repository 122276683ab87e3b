package scaffold

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"
)

// The headers of generated patch files. A header ends with checksumPrefix and the checksum of the file's changes.
const (
	patchHeader = `# Where this node differs from base. Each change follows a test of what base has there, so that an edit of base fails here and is not lost.
# Then correct the tests and the list indexes. perch init --into regenerates this file, unless you add a comment or edit a change.
`
	omissionsHeader = `# This node did not run these parts of the repository when perch init --into read its manifests, so this patch removes them.
# To restore them, delete this file and its entry in the kustomization. The Pod restarts for that.
`
	checksumPrefix = "# checksum: "
)

// Earlier releases wrote these headers, without a checksum. The first release tested list items only.
const (
	firstPatchHeader = `# Where this node differs from base in more than its values. Places in a list are numbers: each is preceded by a test, so that
# a list of base that changes before that place is an error and not another Pod. Then correct the numbers.
`
	secondPatchHeader = `# Where this node differs from base in more than its values. Each change is preceded by a test of what base has there, so that an edit of
# base is an error here and not lost. Then correct the tests, and the places in lists, which are numbers.
`
)

// patchFile is a JSON patch that init generates.
type patchFile struct {
	isOmissions bool // it only removes what the repository has and the node lacks
	operations  []operation
}

func (p patchFile) encode() ([]byte, error) {
	body, err := yaml.Marshal(p.operations)
	if err != nil {
		return nil, err
	}
	header := patchHeader
	if p.isOmissions {
		header = omissionsHeader
	}
	return fmt.Appendf(nil, "%s%s%s\n%s", header, checksumPrefix, p.checksum(), body), nil
}

// changes returns the operations that are not tests.
func (p patchFile) changes() []operation {
	return slices.DeleteFunc(slices.Clone(p.operations), func(o operation) bool { return o.Op == "test" })
}

// checksum covers neither tests nor paths, because people have to correct those after an edit of base.
func (p patchFile) checksum() string {
	hash := sha256.New()
	for _, change := range p.changes() {
		value, _ := json.Marshal(change.Value) //nolint:errchkjson // the value was decoded from JSON
		fmt.Fprintf(hash, "%s %s\n", change.Op, value)
	}
	return fmt.Sprintf("%.6x", hash.Sum(nil))
}

// parseGeneratedPatch reads a patch file. It returns false unless init generated the file and nobody has added to it.
func parseGeneratedPatch(data []byte) (patchFile, bool) {
	text := normalizeText(data)
	var p patchFile
	if err := yaml.UnmarshalStrict([]byte(text), &p.operations); err != nil {
		return p, false
	}
	p.isOmissions = strings.HasPrefix(text, omissionsHeader)
	if encoded, err := p.encode(); err == nil && text == string(encoded) {
		return p, true
	}
	body, err := yaml.Marshal(p.operations)
	if err != nil {
		return p, false
	}
	switch text {
	case firstPatchHeader + string(body):
		return p, p.hasGeneratedShape(false)
	case secondPatchHeader + string(body):
		return p, p.hasGeneratedShape(true)
	}
	return p, false
}

// hasGeneratedShape reports whether an earlier release could have written the operations: it never appended with "-", and it
// preceded each change with a test.
func (p patchFile) hasGeneratedShape(testsMappings bool) bool {
	var previous operation
	for _, o := range p.operations {
		parent, last := path.Split(o.Path)
		index, err := strconv.Atoi(last)
		isListItem := err == nil
		continuesInsertion := o.Op == "add" && previous.Op == "add" && isListItem && previous.Path == parent+strconv.Itoa(index-1)
		needsTest := o.Op != "test" && !continuesInsertion && (isListItem || testsMappings && o.Op != "remove")
		if last == "-" || needsTest && previous.Op != "test" {
			return false
		}
		previous = o
	}
	return true
}
