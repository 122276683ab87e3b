package controlplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

const shellHint = "no shell runs this command: write $(NAME) for an environment variable, and sh -c '…' for anything else"

// SplitCommand splits a command line into the words of a container's command. It follows the shell's rules for quoting,
// and leaves $(NAME) for the kubelet to expand. All other shell syntax is an error.
func SplitCommand(text string) ([]string, error) {
	if len(text) > maxScriptBytes {
		return nil, fmt.Errorf("must be at most %d bytes", maxScriptBytes)
	}
	var words []string
	var parser commandParser
	for word, err := range syntax.NewParser().WordsSeq(strings.NewReader(text)) {
		if err != nil {
			return nil, fmt.Errorf("%w; %s", err, shellHint)
		}
		if slices.ContainsFunc(word.Parts, needsShell) {
			return nil, errors.New(shellHint)
		}
		words = append(words, parser.expandParts(word.Parts, false))
	}
	if len(words) == 0 {
		return nil, errors.New("must not be empty")
	}
	return words, nil
}

func needsShell(part syntax.WordPart) bool {
	switch part := part.(type) {
	case *syntax.Lit, *syntax.SglQuoted:
		return false
	case *syntax.DblQuoted:
		return slices.ContainsFunc(part.Parts, needsShell)
	case *syntax.CmdSubst:
		return part.Backquotes || !syntax.ValidName(substitutionName(part))
	default:
		return true
	}
}
