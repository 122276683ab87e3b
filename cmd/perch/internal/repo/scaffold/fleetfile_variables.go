package scaffold

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
)

// replacesPrefix starts the comment that records which value of the repository a variable has replaced. Without that
// record, a flag that a person added would be lost once kubeadm has dropped it from every node.
const replacesPrefix = "# replaces: "

// findVariables returns the mapping of a node's variables, or nil.
func (f fleetEditor) findVariables(node string) *kyaml.Node {
	return edit.FindValue(f.findListItem("nodes", "name", node), "vars")
}

// setVariable sets a variable of a listed node. Unless replaced is empty, it is recorded in the variable's comment.
func (f fleetEditor) setVariable(node, key, value, replaced string) error {
	entry := f.findListItem("nodes", "name", node)
	if entry == nil {
		return fmt.Errorf("%s: init cannot edit the entry of node %s; write its values out, and run init again", f.Name, node)
	}
	vars, err := f.openCollection(entry, "vars", kyaml.MappingNode)
	if err != nil {
		return err
	}
	scalar := edit.FindValue(vars, key)
	if scalar == nil {
		scalar = &kyaml.Node{}
		vars.Content = append(vars.Content, edit.NewStringNode(key), scalar)
	}
	if err := f.checkUnshared(key, scalar); err != nil {
		return err
	}
	if scalar.Value == "" {
		scalar.Style = 0 // The quotes were needed only for the empty value.
	}
	edit.SetString(scalar, value)
	if strings.ContainsFunc(value, func(r rune) bool { return !strconv.IsPrint(r) }) {
		scalar.Style = kyaml.DoubleQuotedStyle
	}
	if rest, recorded, found := cutReplaced(scalar.LineComment); found && recorded == value {
		f.ForgetComment(scalar.LineComment)
		scalar.LineComment = rest
	}
	if comment := formatReplaced(replaced); replaced != "" && !strings.HasSuffix(scalar.LineComment, comment) {
		scalar.LineComment = strings.TrimSpace(scalar.LineComment + " " + comment)
		// A comment cannot follow a value in flow style.
		vars.Style = 0
		entry.Style = 0
		edit.FindValue(f.Root, "nodes").Style = 0
	}
	return nil
}

// formatReplaced returns the comment for a replaced value. The text can be pasted as the variable's value.
func formatReplaced(value string) string {
	isPlain := !strings.ContainsFunc(value, func(r rune) bool { return !isAlphanumeric(r) && !strings.ContainsRune("-_=./,:@+", r) })
	if !isPlain || value == "-" || strings.HasSuffix(value, ":") || strings.IndexAny(value, ",:@") == 0 {
		value = strconv.Quote(value)
	}
	return replacesPrefix + value
}

// cutReplaced splits a comment into the last replaced value that it records and the text before that.
func cutReplaced(comment string) (rest, value string, found bool) {
	if rest, value, found = strings.CutLast(comment, replacesPrefix); !found {
		return comment, "", false
	}
	if unquoted, err := strconv.Unquote(value); err == nil {
		value = unquoted
	}
	return strings.TrimSpace(rest), value, true
}

// readReplacedValues returns the recorded values that a node's variables still replace.
func readReplacedValues(tree fs.FS, node string) (nodeselect.Vars, error) {
	if data, err := fs.ReadFile(tree, nodeselect.File); err != nil || !bytes.Contains(data, []byte(replacesPrefix)) {
		return nil, err
	}
	file, err := edit.ReadYAMLFile(tree, nodeselect.File)
	if err != nil {
		return nil, err
	}
	replaced := nodeselect.Vars{}
	vars := fleetEditor{file}.findVariables(node)
	for i := 0; vars != nil && i+1 < len(vars.Content); i += 2 {
		scalar := vars.Content[i+1]
		if _, value, found := cutReplaced(scalar.LineComment); found && value != scalar.Value {
			replaced[vars.Content[i].Value] = value
		}
	}
	return replaced, nil
}

// hasComment reports whether any node has a comment on a variable.
func (f fleetEditor) hasComment(key string) bool {
	for _, entry := range edit.ListItems(f.Root, "nodes") {
		vars := edit.FindValue(entry, "vars")
		if at := edit.FindKey(vars, key); at >= 0 && len(edit.CollectComments(newMappingNode(vars.Content[at:at+2]...))) > 0 {
			return true
		}
	}
	return false
}

// removeVariable removes a variable from all nodes.
func (f fleetEditor) removeVariable(key string) {
	for _, entry := range edit.ListItems(f.Root, "nodes") {
		vars := edit.FindValue(entry, "vars")
		at := edit.FindKey(vars, key)
		if at < 0 {
			continue
		}
		if vars.Content = slices.Delete(vars.Content, at, at+2); len(vars.Content) == 0 {
			at = edit.FindKey(entry, "vars")
			entry.Content = slices.Delete(entry.Content, at, at+2)
		}
	}
}
