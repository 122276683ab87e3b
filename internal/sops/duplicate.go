package sops

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// The MAC covers neither keys nor empty values. A second, empty value for a key, such as one left by a merge, therefore
// passes authentication, and most programs read it instead of the secret.
//
// sops 3.13 never writes a duplicate key in YAML, in one section of an INI file, in a binary file or in its metadata, so
// all of those are rejected. It does preserve duplicate keys in JSON and dotenv files, and duplicate INI sections. They
// are rejected only if they hide an encrypted value.

func checkYAMLKeys(document *node) error { return checkDuplicates(document, "", rejectAny) }

func checkJSONKeys(document *node) error {
	if err := checkDuplicates(selectEntries(document, "sops"), "", rejectAny); err != nil {
		return err
	}
	return checkDuplicates(document, "", hidesEncryptedValue)
}

// checkBinaryKeys allows other keys than data to repeat, because a JSON file with an unknown extension has this format too.
func checkBinaryKeys(document *node) error {
	if err := checkDuplicates(selectEntries(document, "data"), "", rejectAny); err != nil {
		return err
	}
	return checkJSONKeys(document)
}

func checkDotenvKeys(document *node) error {
	variables := &node{entries: document.entries}
	if metadata, found := takeDotenvMetadata(variables).(*node); found {
		if err := checkDuplicates(metadata, "sops_", isDuplicateFlatKey); err != nil {
			return err
		}
	}
	return checkDuplicates(variables, "", hidesEncryptedValue)
}

func checkINIKeys(document *node) error {
	// Most programs merge the sections that have the same name.
	merged := &node{}
	sections := map[string]*node{}
	for _, e := range document.entries {
		section := e.value.(*node)
		if err := checkDuplicates(section, e.key+".", isDuplicateFlatKey); err != nil {
			return err
		}
		if sections[e.key] == nil {
			sections[e.key] = &node{}
			merged.entries = append(merged.entries, entry{key: e.key, value: sections[e.key]})
		}
		if e.key != "sops" {
			sections[e.key].entries = append(sections[e.key].entries, section.entries...)
		}
	}
	if metadata := selectEntries(document, "sops").entries; len(metadata) > 1 {
		return newDuplicateKeyError("", metadata[0], metadata[1])
	}
	return checkDuplicates(merged, "", hidesEncryptedValue)
}

// checkDuplicates returns an error for the first key in or below n that is repeated with conflicting values. prefix is
// the path of n, and ends with its separator.
func checkDuplicates(n *node, prefix string, isConflict func(earlier, later any) bool) error {
	seen := map[string]entry{}
	for _, e := range n.entries {
		if _, isComment := e.value.(comment); isComment {
			continue
		}
		if !n.isList {
			if earlier, isDuplicate := seen[e.key]; isDuplicate && isConflict(earlier.value, e.value) {
				return newDuplicateKeyError(prefix, earlier, e)
			}
			seen[e.key] = e
		}
		child, isNode := e.value.(*node)
		if !isNode {
			continue
		}
		childPrefix := prefix
		// The path is only displayed, and a long one would be copied for every node below it.
		if !n.isList && len(prefix) < maxDisplayedPathBytes {
			childPrefix += e.key + "."
		}
		if err := checkDuplicates(child, childPrefix, isConflict); err != nil {
			return err
		}
	}
	return nil
}

func rejectAny(_, _ any) bool { return true }

// isDuplicateFlatKey allows only the duplicates that unflatten creates, which are a list for each recipient.
func isDuplicateFlatKey(_, later any) bool {
	_, isList := later.(*node)
	return !isList
}

func hidesEncryptedValue(earlier, later any) bool {
	return containsEncryptedValue(earlier) && !containsEncryptedValue(later)
}

func containsEncryptedValue(value any) bool {
	switch v := value.(type) {
	case string:
		return encryptedValuePattern.MatchString(v)
	case *node:
		return slices.ContainsFunc(v.entries, func(e entry) bool { return containsEncryptedValue(e.value) })
	}
	return false
}

// selectEntries returns a mapping with only those entries of n that have the given key.
func selectEntries(n *node, key string) *node {
	return &node{entries: slices.DeleteFunc(slices.Clone(n.entries), func(e entry) bool { return e.key != key })}
}

func newDuplicateKeyError(prefix string, earlier, later entry) error {
	return fmt.Errorf("has the key %q twice, on lines %d and %d, so a program may read the wrong value: "+
		"remove the line that was added without sops, or remove one of the values with `sops edit`",
		sanitize.Message(prefix+later.key, maxDisplayedPathBytes), earlier.line, later.line)
}
