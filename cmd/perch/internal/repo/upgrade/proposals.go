package upgrade

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"
)

// proposal is an edit that may reach a goal. Only rendering shows whether it does, so a proposal need not be valid YAML.
type proposal struct {
	// files holds the new content by file name.
	files map[string]string
	// location is the file and line, for messages.
	location string
}

// match is an occurrence of a pattern in a file.
type match struct {
	file, text string
	// bounds holds the start and end offsets of the match and its groups, as in package regexp.
	bounds []int
}

func (m match) start(group int) int    { return m.bounds[2*group] }
func (m match) end(group int) int      { return m.bounds[2*group+1] }
func (m match) group(group int) string { return m.text[m.start(group):m.end(group)] }

// locate returns the file and line of an offset.
func (m match) locate(offset int) string {
	return fmt.Sprintf("%s line %d", m.file, 1+strings.Count(m.text[:offset], "\n"))
}

// splice proposes to replace the text between two offsets.
func (m match) splice(start, end int, replacement string) proposal {
	return proposal{
		files:    map[string]string{m.file: m.text[:start] + replacement + m.text[end:]},
		location: m.locate(start),
	}
}

// replace proposes to replace a group, or the whole match for group 0.
func (m match) replace(group int, replacement string) proposal {
	return m.splice(m.start(group), m.end(group), replacement)
}

// lineEnding returns the line ending of the file.
func (m match) lineEnding() string {
	if strings.Contains(m.text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}

// findMatches returns the occurrences of a regular expression in the files that rendering has read. To save renderings,
// those in files that are most likely to define the instance come first.
func findMatches(tree editedTree, i instance, expression string) (found []match) {
	pattern := regexp.MustCompile(expression)
	for _, file := range tree.listReadFiles() {
		text := tree.text(file)
		for _, bounds := range pattern.FindAllStringSubmatchIndex(text, -1) {
			found = append(found, match{file: file, text: text, bounds: bounds})
		}
	}
	score := func(m match) (points int) {
		if path.Dir(m.file) == path.Clean(i.manifest.Overlay) {
			points++
		}
		if strings.Contains(m.text, i.Name) {
			points += 2
		}
		return points
	}
	slices.SortStableFunc(found, func(a, b match) int { return score(b) - score(a) })
	return found
}

// proposeImageEdits proposes to replace each occurrence of the old version.
func proposeImageEdits(tree editedTree, g goal) iter.Seq[proposal] {
	from := g.from.release
	to := g.to.release
	return func(yield func(proposal) bool) {
		for _, m := range findMatches(tree, g.instance, regexp.QuoteMeta(from.number())+`(?:`+regexp.QuoteMeta(from.Suffix)+`)?`) {
			replacement := to.number() + to.Suffix
			// The suffix may be elsewhere, as in "${node.etcdVersion}-0".
			if m.group(0) != from.number()+from.Suffix {
				replacement = to.number()
			}
			if !yield(renameImage(tree, g, m.replace(0, replacement))) {
				return
			}
		}
		// A JSON patch may test the image, in which case the manifest and the patch must change together.
		var everywhere proposal
		for _, m := range findMatches(tree, g.instance, regexp.QuoteMeta(g.Container.Image)) {
			if everywhere.files == nil {
				everywhere = m.replace(0, g.image)
			}
			everywhere.files[m.file] = strings.ReplaceAll(m.text, g.Container.Image, g.image)
		}
		if everywhere.files != nil {
			yield(renameImage(tree, g, everywhere))
		}
	}
}

// imageTagPattern matches the tag and the digest of an image.
var imageTagPattern = regexp.MustCompile(`(:[^/@]*)?(@.*)?$`)

// renameImage adds the new name of an image, if it has one, to a proposal. The name may be in other files than the tag, and a
// kustomization's images refer to it.
func renameImage(tree editedTree, g goal, p proposal) proposal {
	from, to := imageTagPattern.ReplaceAllString(g.Container.Image, ""), imageTagPattern.ReplaceAllString(g.image, "")
	if from == to {
		return p
	}
	name := regexp.MustCompile(`(?m)(^|[\s"'=])` + regexp.QuoteMeta(from) + `($|[\s"':@,}])`)
	for _, file := range tree.listReadFiles() {
		if text := cmp.Or(p.files[file], tree.text(file)); name.MatchString(text) {
			p.files[file] = name.ReplaceAllString(text, "${1}"+to+"${2}")
		}
	}
	return p
}

// proposeFlagEdits proposes to add, change or remove a flag.
func proposeFlagEdits(tree editedTree, g goal, f flag) iter.Seq[proposal] {
	switch {
	case f.value == "":
		return slices.Values(proposeFlagRemovals(tree, g, f))
	case g.Get(f.name) == "":
		return proposeFlagInsertions(tree, g, f.String())
	}
	var proposals []proposal
	for _, m := range findMatches(tree, g.instance, f.expression()) {
		proposals = append(proposals, m.replace(0, f.String()))
	}
	return slices.Values(proposals)
}

// proposeFlagInsertions proposes to insert the flag after each word of the command line, starting with the last. The end
// of the list usually works, but JSON patches that address items by index can rule out some positions.
func proposeFlagInsertions(tree editedTree, g goal, flag string) iter.Seq[proposal] {
	return func(yield func(proposal) bool) {
		for _, word := range slices.Backward(slices.Concat(g.Container.Command, g.Container.Args)) {
			for _, p := range proposeItemAfter(tree, g.instance, word, flag) {
				if !yield(p) {
					return
				}
			}
		}
		// In a shell script, the flag follows the name of the program.
		for _, m := range findMatches(tree, g.instance, `(`+regexp.QuoteMeta(g.Name)+`)[ \t]+(?:-|\\\r?\n)`) {
			if !yield(m.replace(1, g.Name+" "+flag)) {
				return
			}
		}
	}
}

// proposeItemAfter proposes to add an item after each list item that equals word, with the same indentation and quotes.
func proposeItemAfter(tree editedTree, i instance, word, item string) (proposals []proposal) {
	quotedWord := `(["']?)` + regexp.QuoteMeta(word) + `["']?`
	for _, m := range findMatches(tree, i, `(?m)^( *- +)`+quotedWord+`(?:[ \t]+#[^\r\n]*|[ \t]*)()\r?$`) {
		quote := m.group(2)
		proposals = append(proposals, m.replace(3, m.lineEnding()+m.group(1)+quote+item+quote))
	}
	for _, m := range findMatches(tree, i, `[\[,](?:[ \t]+#[^\r\n]*)?(\s*)`+quotedWord+`()\s*[,\]#]`) {
		quote := m.group(2)
		separator := " "
		if _, indentation, isOnOwnLine := strings.Cut(m.group(1), "\n"); isOnOwnLine {
			separator = m.lineEnding() + strings.TrimLeft(indentation, "\r\n")
		}
		proposals = append(proposals, m.replace(3, ","+separator+quote+item+quote))
	}
	return proposals
}

func proposeFlagRemovals(tree editedTree, g goal, f flag) (proposals []proposal) {
	quoted := `["']?` + f.expression() + `["']?`
	// The first group of each expression is replaced.
	removals := []struct{ expression, replacement string }{
		// An item of a block list. A comment on its line is kept.
		{`(?m)(\r?\n *- +` + quoted + `[ \t]*)\r?$`, ""},
		{`(?m)^ *(- +` + quoted + `[ \t]+)#`, ""},
		// An item of a flow list.
		{`(,\s*` + quoted + `)\s*[,\]#]`, ""},
		{`[\[\n][ \t]*(` + quoted + `[ \t]*,?[ \t]*)`, ""},
		// The value of a node variable.
		{`: +(` + quoted + `)`, `""`},
		// A word of a shell script.
		{`(` + f.scriptExpression() + `)`, ""},
	}
	for _, removal := range removals {
		for _, m := range findMatches(tree, g.instance, removal.expression) {
			proposals = append(proposals, m.replace(1, removal.replacement))
		}
	}
	return proposals
}
