package controlplane

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// commandParser parses commands and tracks the variables that they set.
type commandParser struct {
	env map[string]string
	// remainingBytes limits how much more script text is parsed, because a script can run itself.
	remainingBytes int
}

// These limits bound the work per container. Anyone with push access can supply a manifest, and variables can refer to
// each other.
const (
	maxScriptBytes      = 64 << 10
	scriptOverheadBytes = 1 << 10 // This fixed cost per script limits the number of scripts.
	maxValueBytes       = 4 << 10
)

// parseShell returns the program that a shell runs. That is either the script after -c, with the remaining words as $0,
// $1 and so on, or a script file, which is not read.
func (r *commandParser) parseShell(words []string) program {
	hasInlineScript := false
	for i := 1; i < len(words); i++ {
		word := words[i]
		switch {
		case len(word) > 1 && (word[0] == '-' || word[0] == '+'):
			isShortOption := word[0] == '-' && word[1] != '-'
			if isShortOption && strings.Contains(word, "c") {
				hasInlineScript = true
			}
			// The -o option takes a value, as in "-euo pipefail".
			if strings.HasSuffix(word, "o") {
				i++
			}
		case hasInlineScript:
			return r.parseScript(word, words[min(len(words), i+2):])
		default:
			return program{isOpaque: true, name: word, arguments: words[i+1:], env: r.env}
		}
	}
	return program{}
}

// parseScript returns the last component that a shell script starts. If there is none, it returns an opaque program
// that might start one, if any.
func (r *commandParser) parseScript(text string, arguments []string) program {
	r.remainingBytes -= len(text) + scriptOverheadBytes
	if r.remainingBytes < 0 {
		return program{isOpaque: true, name: "a script that is too long", env: r.env}
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		return program{isOpaque: true, name: "a script with invalid syntax", env: r.env}
	}
	var found, opaque program
	runsEtcdTool := false
	syntax.Walk(file, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.DeclClause:
			r.recordAssignments(node.Args)
		case *syntax.CallExpr:
			r.recordAssignments(node.Assigns)
			var words []string
			for _, word := range node.Args {
				words = append(words, r.expandWord(word, arguments)...)
			}
			prog := r.parseCommand(words)
			switch {
			case prog.component != "":
				found = prog
			case prog.isOpaque:
				opaque = prog
			case slices.Contains(etcdTools, prog.name):
				runsEtcdTool = true
			}
			return false
		}
		return true
	})
	if found.component != "" || runsEtcdTool {
		return found
	}
	return opaque
}

func (r *commandParser) recordAssignments(variables []*syntax.Assign) {
	for _, a := range variables {
		if a.Name == nil || a.Value == nil {
			continue
		}
		value := r.expandParts(a.Value.Parts, false)
		if a.Append || a.Index != nil || len(value) > maxValueBytes {
			value = placeholder(a.Name.Value)
		}
		r.env[a.Name.Value] = value
	}
}

// expandWord expands a word like the shell. The result is usually one field, but an unquoted variable may expand to any
// number of fields.
func (r *commandParser) expandWord(w *syntax.Word, arguments []string) []string {
	text := r.expandParts(w.Parts, false)
	if len(w.Parts) != 1 {
		return []string{text}
	}
	part, quoted := w.Parts[0], false
	if quotes, ok := part.(*syntax.DblQuoted); ok && len(quotes.Parts) == 1 {
		part, quoted = quotes.Parts[0], true
	}
	variable, ok := part.(*syntax.ParamExp)
	switch {
	case ok && variable.Param != nil && (variable.Param.Value == "@" || variable.Param.Value == "*"):
		return arguments
	case ok && !quoted:
		return strings.Fields(text)
	}
	return []string{text}
}

func (r *commandParser) expandParts(parts []syntax.WordPart, quoted bool) string {
	var out strings.Builder
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			out.WriteString(unescape(part.Value, quoted))
		case *syntax.SglQuoted:
			out.WriteString(part.Value)
		case *syntax.DblQuoted:
			out.WriteString(r.expandParts(part.Parts, true))
		case *syntax.ParamExp:
			out.WriteString(r.expandVariable(part))
		// This is either a command substitution or a variable that the kubelet expands.
		case *syntax.CmdSubst:
			out.WriteString(placeholder(substitutionName(part)))
		default:
			out.WriteString(placeholder("..."))
		}
	}
	return out.String()
}

// substitutionName returns the command name of a substitution without arguments, and "..." for any other substitution.
func substitutionName(c *syntax.CmdSubst) string {
	if len(c.Stmts) == 1 {
		if call, ok := c.Stmts[0].Cmd.(*syntax.CallExpr); ok && len(call.Args) == 1 {
			return call.Args[0].Lit()
		}
	}
	return "..."
}

// expandVariable expands $NAME or ${NAME}, using the default value if there is one. Other expansions are not supported.
func (r *commandParser) expandVariable(v *syntax.ParamExp) string {
	hasPrefixOperator := v.Excl || v.Length || v.Width
	hasSuffixOperator := v.Index != nil || v.Slice != nil || v.Repl != nil || v.Names != 0
	if v.Param == nil || hasPrefixOperator || hasSuffixOperator {
		return placeholder("...")
	}
	value, known := r.env[v.Param.Value]
	if v.Exp != nil {
		switch v.Exp.Op {
		case syntax.DefaultUnset, syntax.DefaultUnsetOrNull, syntax.AssignUnset, syntax.AssignUnsetOrNull:
			if value == "" && v.Exp.Word != nil {
				return r.expandParts(v.Exp.Word.Parts, false)
			}
		case syntax.ErrorUnset, syntax.ErrorUnsetOrNull:
		default:
			known = false
		}
	}
	if !known || len(value) > maxValueBytes {
		return placeholder(v.Param.Value)
	}
	return value
}

// escapePatterns matches the escape sequences that the shell processes. The key is true for text within double quotes.
var escapePatterns = map[bool]*regexp.Regexp{true: regexp.MustCompile("\\\\[$`\"\\\\\n]"), false: regexp.MustCompile(`(?s)\\.`)}

// unescape removes backslash escapes and line continuations like the shell.
func unescape(text string, quoted bool) string {
	return escapePatterns[quoted].ReplaceAllStringFunc(text, func(pair string) string { return strings.TrimPrefix(pair[1:], "\n") })
}
