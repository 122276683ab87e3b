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

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// These are the headers of generated patch files. Each is followed by checksumPrefix and the checksum of the file's changes.
// parseGeneratedPatch recognizes generated files by their exact text, so a header that is reworded must be kept below.
const (
	patchHeader = `# This patch holds the node's differences from the base. Each change is preceded by a test of the base value, so that an
# edit of the base fails here instead of being overridden. If a test fails, update the tests and list indexes.
# perch init --into regenerates this file unless you add a comment or edit a change.
`
	omissionsHeader = `# This patch removes the items that were missing on this node when perch init --into read its manifests.
# To restore them, delete this file and its entry in the kustomization. This restarts the Pod.
`
	mergePatchHeader = `# This patch holds the node's differences from the base. List items that have only a name or path keep the node's order.
# perch init --into regenerates this file unless you edit it.
`
	checksumPrefix = "# checksum: "
)

// Existing repositories also have generated patches with these headers, which must not be changed. A patch that is not
// recognized counts as a person's, and would never be regenerated or removed.
const (
	// The first two headers have no checksum. Files with the first header test only list items.
	firstPatchHeader = `# Where this node differs from base in more than its values. Places in a list are numbers: each is preceded by a test, so that
# a list of base that changes before that place is an error and not another Pod. Then correct the numbers.
`
	secondPatchHeader = `# Where this node differs from base in more than its values. Each change is preceded by a test of what base has there, so that an edit of
# base is an error here and not lost. Then correct the tests, and the places in lists, which are numbers.
`

	// These headers are followed by a checksum, like the current ones.
	thirdPatchHeader = `# Where this node differs from base. Each change follows a test of what base has there, so that an edit of base fails here and is not lost.
# Then correct the tests and the list indexes. perch init --into regenerates this file, unless you add a comment or edit a change.
`
	firstOmissionsHeader = `# This node did not run these parts of the repository when perch init --into read its manifests, so this patch removes them.
# To restore them, delete this file and its entry in the kustomization. The Pod restarts for that.
`
)

// patchFile is a patch that init generates: a strategic merge patch if merge is set, and otherwise a JSON patch.
type patchFile struct {
	isOmissions bool // The patch only removes items that are in the repository but missing on the node.
	operations  []operation
	merge       map[string]any
}

func (p patchFile) encode() ([]byte, error) {
	header := patchHeader
	var content any = p.operations
	if p.merge != nil {
		header = mergePatchHeader
		content = p.merge
	}
	body, err := yaml.Marshal(content)
	if err != nil {
		return nil, err
	}
	if p.isOmissions {
		header = omissionsHeader
	}
	return fmt.Appendf(nil, "%s%s%s\n%s", header, checksumPrefix, p.checksum(), body), nil
}

// changes returns the operations that are not tests.
func (p patchFile) changes() []operation {
	return slices.DeleteFunc(slices.Clone(p.operations), func(o operation) bool { return o.Op == "test" })
}

// countChanges returns the size of the patch: the number of its changes, or of its values for a strategic merge patch.
func (p patchFile) countChanges() int { return len(p.changes()) + countValues(p.merge) }

// checksum returns a short hash of the changes. It excludes tests and paths, because users must update those after editing
// the base.
func (p patchFile) checksum() string {
	hash := sha256.New()
	if p.merge != nil {
		value, _ := json.Marshal(p.merge) //nolint:errchkjson // The patch was decoded from JSON.
		hash.Write(value)
	}
	for _, change := range p.changes() {
		value, _ := json.Marshal(change.Value) //nolint:errchkjson // The value was decoded from JSON.
		fmt.Fprintf(hash, "%s %s\n", change.Op, value)
	}
	return fmt.Sprintf("%.6x", hash.Sum(nil))
}

// parseGeneratedPatch parses a patch file. It returns false unless init generated the file and no user has extended it.
func parseGeneratedPatch(data []byte) (patchFile, bool) {
	text := upgradeHeader(edit.NormalizeText(data))
	var p patchFile
	if strictyaml.CheckCost([]byte(text)) != nil {
		return p, false
	}
	if err := yaml.UnmarshalStrict([]byte(text), &p.operations); err != nil {
		if p.merge, err = edit.DecodeFields([]byte(text)); err != nil {
			return p, false
		}
	}
	for i, o := range p.operations {
		// Decoding loses the explicit null of a test for a missing key, which the comparison below needs.
		if o.Op == "test" && o.Value == nil {
			p.operations[i].Value = jsonNull
		}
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
		return p, p.hasGeneratedShape(false) && !strings.Contains(text, "value: null\n")
	case secondPatchHeader + string(body):
		return p, p.hasGeneratedShape(true)
	}
	return p, false
}

// upgradeHeader replaces an earlier header that is followed by a checksum with its current equivalent.
func upgradeHeader(text string) string {
	if rest, found := strings.CutPrefix(text, thirdPatchHeader); found {
		return patchHeader + rest
	}
	if rest, found := strings.CutPrefix(text, firstOmissionsHeader); found {
		return omissionsHeader + rest
	}
	return text
}

// hasGeneratedShape reports whether the operations of a patch without a checksum look unedited. A generated patch never
// appends with "-", and precedes each change with a test.
func (p patchFile) hasGeneratedShape(testsMappings bool) bool {
	var previous operation
	for _, o := range p.operations {
		parent, last := path.Split(o.Path)
		index, err := strconv.Atoi(last)
		isListItem := err == nil
		isConsecutiveAdd := o.Op == "add" && previous.Op == "add"
		continuesInsertion := isConsecutiveAdd && isListItem && previous.Path == parent+strconv.Itoa(index-1)
		isTestedChange := isListItem || (testsMappings && o.Op != "remove")
		needsTest := o.Op != "test" && !continuesInsertion && isTestedChange
		if last == "-" || (needsTest && previous.Op != "test") {
			return false
		}
		previous = o
	}
	return true
}
