package render

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// speller writes YAML in random ways that keep its meaning. It does not use the library's encoder, which produces few of
// the forms that people write.
type speller struct {
	t      *testing.T
	random *rand.Rand
	// The rates are the probabilities of each feature. They differ between files, so that one feature cannot hide another.
	commentRate, flowRate, quoteRate, anchorRate, shuffleRate, blockScalarRate float64
	// anchors holds the anchored nodes of the current document. An anchor is named for its index.
	anchors []*yaml.Node
}

func newSpeller(t *testing.T, random *rand.Rand) *speller {
	rate := func() float64 { return pickOne(random, 0, 0, 0.05, 0.3, 0.8) }
	return &speller{t: t, random: random, commentRate: rate(), flowRate: rate(), quoteRate: rate(), anchorRate: rate(), shuffleRate: rate(), blockScalarRate: rate() / 4}
}

func pickOne[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }

func (s *speller) chance(rate float64) bool { return s.random.Float64() < rate }

func parseNodes(t *testing.T, text []byte) (roots []*yaml.Node) {
	t.Helper()
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return roots
		} else if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if root := document.Content[0]; root.ShortTag() != "!!null" {
			roots = append(roots, root)
		}
	}
}

func decodeNode(t *testing.T, n *yaml.Node) (value any) {
	t.Helper()
	if err := n.Decode(&value); err != nil {
		t.Fatal(err)
	}
	return value
}

// spellFile is like spellDocuments, but also varies the line endings and adds a byte order mark.
func (s *speller) spellFile(roots []*yaml.Node) []byte {
	text := s.spellDocuments(roots)
	if s.chance(0.15) {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if s.chance(0.1) {
		text = "\ufeff" + text
	}
	return []byte(text)
}

// spellDocuments returns a YAML stream, and checks that it has the meaning of roots.
func (s *speller) spellDocuments(roots []*yaml.Node) string {
	text := s.commentLines("")
	for i, root := range roots {
		s.anchors = nil
		s.respellInlinePatches(root)
		if i > 0 || s.chance(0.3) {
			text += "---" + s.endLine("")
		}
		switch {
		case s.chance(0.05):
			encoded, err := json.MarshalIndent(decodeNode(s.t, root), "", pickOne(s.random, "  ", "\t"))
			if err != nil {
				s.t.Fatal(err)
			}
			text += string(encoded) + "\n"
		case len(root.Content) == 0 || s.chance(s.flowRate/3):
			text += s.spellFlowContent(root, "") + s.endLine("")
		default:
			text += s.spellBlockContent(root, "")
		}
		if s.chance(0.1) {
			text += "...\n"
		}
	}
	if s.chance(0.1) {
		text += "---\n" + s.commentLines("")
	}
	isSame := func(a, b *yaml.Node) bool { return reflect.DeepEqual(decodeNode(s.t, a), decodeNode(s.t, b)) }
	if !slices.EqualFunc(parseNodes(s.t, []byte(text)), roots, isSame) {
		s.t.Fatalf("the test changed the meaning of this file:\n%s", text)
	}
	return text
}

// respellInlinePatches rewrites the YAML in the patch fields of a kustomization.
func (s *speller) respellInlinePatches(root *yaml.Node) {
	for _, entry := range fieldValue(root, "patches").Content {
		if patch := fieldValue(entry, "patch"); strings.Contains(patch.Value, ": ") {
			patch.Value = newSpeller(s.t, s.random).spellDocuments(parseNodes(s.t, []byte(patch.Value)))
		}
	}
}

func (s *speller) comment() string {
	return pickOne(s.random, "# why", "#", "## a: b", "# - [x], {y} # z", `# it's "quoted`, "# für ${node.none}", "# ---", "# &a *b |")
}

func (s *speller) commentLines(indent string) (text string) {
	for s.chance(s.commentRate / 2) {
		text += pickOne(s.random, "\n", s.comment()+"\n", indent+s.comment()+"\n")
	}
	return text
}

func (s *speller) endLine(indent string) string {
	if s.chance(s.commentRate) {
		return pickOne(s.random, " ", "   ") + s.comment() + "\n" + s.commentLines(indent)
	}
	return pickOne(s.random, "\n", "\n", " \n")
}

// findAlias returns an alias of an anchored node that equals n, or an empty string.
func (s *speller) findAlias(n *yaml.Node) string {
	if i := slices.IndexFunc(s.anchors, func(anchored *yaml.Node) bool { return isSameNode(anchored, n) }); i >= 0 {
		return fmt.Sprintf("*a%d", i)
	}
	return ""
}

func isSameNode(a, b *yaml.Node) bool {
	return a.Kind == b.Kind && a.Value == b.Value && a.ShortTag() == b.ShortTag() && slices.EqualFunc(a.Content, b.Content, isSameNode)
}

// spellWithAnchor may put an anchor before the text that spell returns. The anchor is not used within its own node.
func (s *speller) spellWithAnchor(n *yaml.Node, spell func() string) string {
	if !s.chance(s.anchorRate) {
		return spell()
	}
	index := len(s.anchors)
	s.anchors = append(s.anchors, new(yaml.Node))
	text := fmt.Sprintf(" &a%d", index) + spell()
	s.anchors[index] = n
	return text
}

// listEntries returns the keys and values of a mapping. It may shuffle them, and replace some with a merge key.
func (s *speller) listEntries(n *yaml.Node) [][]*yaml.Node {
	entries := slices.Collect(slices.Chunk(n.Content, 2))
	if s.chance(s.shuffleRate) {
		s.random.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	}
	if len(entries) < 2 || !s.chance(s.anchorRate/2) {
		return entries
	}
	merged := &yaml.Node{Kind: yaml.MappingNode, Content: entries[0]}
	for _, anchored := range s.anchors {
		hasOtherKey := slices.ContainsFunc(slices.Collect(slices.Chunk(anchored.Content, 2)), func(entry []*yaml.Node) bool {
			return fieldValue(n, entry[0].Value).Kind == 0
		})
		if anchored.Kind == yaml.MappingNode && !hasOtherKey {
			merged = anchored
		}
	}
	entries = slices.DeleteFunc(entries, func(entry []*yaml.Node) bool { return isSameNode(fieldValue(merged, entry[0].Value), entry[1]) })
	// The merge key comes first, because parsers disagree on whether it overrides earlier keys.
	return slices.Insert(entries, 0, []*yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!merge", Value: "<<"}, merged})
}

// spellBlockContent returns the lines of a non-empty mapping or list.
func (s *speller) spellBlockContent(n *yaml.Node, indent string) (text string) {
	if n.Kind == yaml.SequenceNode {
		for _, item := range n.Content {
			if item.Kind == yaml.MappingNode && len(item.Content) > 0 && !s.chance(max(s.flowRate, s.anchorRate, 0.1)) {
				text += indent + "- " + strings.TrimLeft(s.spellBlockContent(item, indent+"  "), " ")
			} else {
				text += indent + "-" + s.spellBlockValue(item, indent, false)
			}
		}
		return text
	}
	for _, entry := range s.listEntries(n) {
		text += indent + s.spellScalar(entry[0]) + ":" + s.spellBlockValue(entry[1], indent, true)
	}
	return text
}

// spellBlockValue returns the text that follows "key:" or "-", up to the end of its last line.
func (s *speller) spellBlockValue(n *yaml.Node, indent string, followsKey bool) string {
	if alias := s.findAlias(n); alias != "" {
		return " " + alias + s.endLine(indent)
	}
	inner := indent + pickOne(s.random, "  ", "    ")
	return s.spellWithAnchor(n, func() string {
		switch {
		case n.ShortTag() == "!!null" && s.chance(0.5):
			return s.endLine(indent)
		case n.ShortTag() == "!!str" && blockScalarPattern.MatchString(n.Value) && s.chance(s.blockScalarRate+float64(strings.Count(n.Value, "\n"))/3):
			return s.spellBlockScalar(n.Value, inner)
		case len(n.Content) == 0 || s.chance(s.flowRate):
			if s.chance(s.commentRate / 4) {
				return s.endLine(indent) + inner + s.spellFlowContent(n, inner) + s.endLine(indent)
			}
			return " " + s.spellFlowContent(n, inner) + s.endLine(indent)
		case n.Kind == yaml.SequenceNode && followsKey && s.chance(0.5):
			return s.endLine(indent) + s.spellBlockContent(n, indent)
		}
		return s.endLine(indent) + s.spellBlockContent(n, inner)
	})
}

// blockScalarPattern matches the strings that a block scalar can hold without indicators for indentation or blank lines.
var blockScalarPattern = regexp.MustCompile(`^\S(?s:.*)\S\n?$`)

func (s *speller) spellBlockScalar(value, indent string) string {
	header := " |"
	value, hasFinalBreak := strings.CutSuffix(value, "\n")
	if !strings.Contains(value, "\n") && s.chance(0.5) {
		header = " >"
	}
	if !hasFinalBreak {
		header += "-"
	}
	if s.chance(s.commentRate) {
		header += " " + s.comment()
	}
	return header + "\n" + indent + strings.ReplaceAll(value, "\n", "\n"+indent) + "\n"
}

// spellFlowContent returns a node in flow style.
func (s *speller) spellFlowContent(n *yaml.Node, indent string) string {
	gap := func() string {
		if s.chance(s.commentRate / 2) {
			return s.endLine(indent) + indent + " "
		}
		return ""
	}
	spellValue := func(value *yaml.Node) string {
		if alias := s.findAlias(value); alias != "" {
			return " " + alias + " "
		}
		return s.spellWithAnchor(value, func() string { return " " + s.spellFlowContent(value, indent) })
	}
	var items []string
	switch n.Kind {
	case yaml.SequenceNode:
		for _, item := range n.Content {
			items = append(items, gap()+spellValue(item))
		}
		return "[" + strings.Join(items, ",") + gap() + "]"
	case yaml.MappingNode:
		for _, entry := range s.listEntries(n) {
			items = append(items, gap()+s.spellScalar(entry[0])+":"+gap()+spellValue(entry[1]))
		}
		return "{" + strings.Join(items, ", ") + gap() + "}"
	}
	return s.spellScalar(n)
}

var (
	plainScalarPattern = regexp.MustCompile(`^(--)?[A-Za-z/][\w./=@:#-]*[\w/]$`)
	keywordPattern     = regexp.MustCompile(`^(?i:yes|no|on|off|true|false|null)$`)
)

func (s *speller) spellScalar(n *yaml.Node) string {
	switch {
	case n.ShortTag() == "!!null":
		return pickOne(s.random, "null", "~")
	case n.ShortTag() != "!!str":
		return n.Value
	case plainScalarPattern.MatchString(n.Value) && !keywordPattern.MatchString(n.Value) && !s.chance(s.quoteRate):
		return n.Value
	case !strings.Contains(n.Value, "\n") && s.chance(0.5):
		return "'" + strings.ReplaceAll(n.Value, "'", "''") + "'"
	}
	return strconv.Quote(n.Value)
}
