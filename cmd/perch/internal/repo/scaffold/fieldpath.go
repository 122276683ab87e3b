package scaffold

import (
	"regexp"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/utils"
)

// kustomize takes what is between "=" and "]" in a field path for a regular expression, and looks for it anywhere in the item as YAML text,
// which has its quotes and comments (kyaml/yaml/match.go, visitElem and visitPrimitiveElem). So a name needs an anchor at both ends.
const (
	itemStart = `(?m)^["']?`
	itemEnd   = `["']?(\s#|$)`
)

// namedItem finds the item of a list that has exactly this name.
func namedItem(name string) string { return "[name=" + itemStart + pattern(name) + itemEnd + "]" }

// flagItem finds a flag in a list of texts, but only while its value is the placeholder: another value in base is an error, and is not
// overwritten.
func flagItem(flag string) string {
	return "[=" + itemStart + pattern(flag) + "=" + placeholder + itemEnd + "]"
}

// pattern is a regular expression for a text. A dot is [.], since kustomize takes the backslash of \. away when it splits a path.
func pattern(text string) string { return strings.ReplaceAll(regexp.QuoteMeta(text), `\.`, "[.]") }

// fieldPath writes a path for kustomize.
func fieldPath(path []string) string {
	parts := make([]string, len(path))
	for i, part := range path {
		name, isName := strings.CutPrefix(part, "[name=")
		flag, isFlag := strings.CutPrefix(part, "[=")
		switch {
		case isName:
			part = namedItem(strings.TrimSuffix(name, "]"))
		case isFlag:
			part = flagItem(strings.TrimSuffix(flag, "=]"))
		case strings.Contains(part, "."):
			part = "[" + part + "]"
		}
		parts[i] = part
	}
	return strings.Join(parts, ".")
}

// plain is a field path for people.
func plain(path string) string {
	return strings.NewReplacer(itemStart, "", itemEnd, "", "[.]", ".", `\`, "").Replace(path)
}

var (
	looseName = regexp.MustCompile(`^\[name=\^?([A-Za-z0-9._-]+)\$?\]$`)
	looseFlag = regexp.MustCompile(`^\[=(--?[A-Za-z][A-Za-z0-9_.-]*)=\]$`)
)

// exactPath converts a field path of the first release, which matched longer names too, to that of fieldPath. Paths that people wrote
// stay.
func exactPath(loose string) string {
	if strings.Contains(loose, `\.`) { // it would not come through the splitter
		return loose
	}
	parts, found := utils.SmarterPathSplitter(loose, "."), false
	for i, part := range parts {
		if name := looseName.FindStringSubmatch(part); name != nil {
			parts[i], found = namedItem(name[1]), true
		} else if flag := looseFlag.FindStringSubmatch(part); flag != nil {
			parts[i], found = flagItem(flag[1]), true
		} else if !strings.HasPrefix(part, "[") && strings.Contains(part, ".") {
			parts[i] = "[" + part + "]"
		}
	}
	if !found {
		return loose
	}
	return strings.Join(parts, ".")
}
