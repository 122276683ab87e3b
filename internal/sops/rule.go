package sops

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// rule determines which values of a file are encrypted, based on the keys in a value's path or the comments above it.
type rule struct {
	matches func(string) bool
	// matchesComments is true if matches applies to comments instead of keys.
	matchesComments bool
	// encryptsMatches is true if only matching values are encrypted, and false if all other values are.
	encryptsMatches bool
}

// ruleKinds describes the sops metadata fields that define a rule. A file has at most one of them.
var ruleKinds = map[string]struct{ pattern, comments, encrypted bool }{
	"unencrypted_suffix":        {},
	"encrypted_suffix":          {encrypted: true},
	"unencrypted_regex":         {pattern: true},
	"encrypted_regex":           {pattern: true, encrypted: true},
	"unencrypted_comment_regex": {pattern: true, comments: true},
	"encrypted_comment_regex":   {pattern: true, comments: true, encrypted: true},
}

func newRule(field, text string) (rule, error) {
	kind := ruleKinds[field]
	r := rule{matchesComments: kind.comments, encryptsMatches: kind.encrypted}
	r.matches = func(s string) bool { return strings.HasSuffix(s, text) }
	if kind.pattern {
		expression, err := compilePattern(text)
		if err != nil {
			return rule{}, fmt.Errorf("has invalid metadata: %s %w", field, err)
		}
		r.matches = expression.MatchString
	}
	return r, nil
}

// compilePattern compiles a regular expression. It limits the size so that matching a whole file takes at most a second
// or two.
func compilePattern(pattern string) (*regexp.Regexp, error) {
	const maxPatternBytes, maxInstructions = 1000, 500
	if len(pattern) > maxPatternBytes {
		return nil, fmt.Errorf("exceeds %d bytes", maxPatternBytes)
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, errors.New("is not a valid regular expression")
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil || len(program.Inst) > maxInstructions {
		return nil, errors.New("is too complex")
	}
	return regexp.Compile(pattern)
}

// visitFunc is called for each scalar or comment, with its key path and whether the rule requires it to be encrypted.
type visitFunc func(e *entry, path []byte, encrypted bool) error

// walk visits all scalars and comments in order. matched is true if the rule matches a key in path or a comment above
// one of those keys.
func (r rule) walk(n *node, path []byte, matched bool, fn visitFunc) error {
	if len(path) > maxPathBytes {
		return fmt.Errorf("has a key path that exceeds %d bytes", maxPathBytes)
	}
	// commentMatched is true if the rule matches a comment above the next value.
	commentMatched := false
	for i := range n.entries {
		e := &n.entries[i]
		var err error
		if c, ok := e.value.(comment); ok {
			isMatch := r.matchesComments && r.matches(c.text)
			// A comment that enables encryption is not itself encrypted.
			isCovered := matched || commentMatched || isMatch && !r.encryptsMatches
			err = fn(e, path, r.encryptsMatches == isCovered)
			commentMatched = commentMatched || isMatch
		} else {
			childPath := path
			childMatched := matched || commentMatched
			if !n.isList {
				childPath = append(append(path, e.key...), ':')
				childMatched = childMatched || !r.matchesComments && r.matches(e.key)
			}
			commentMatched = false
			switch v := e.value.(type) {
			case nil: // Nulls are neither encrypted nor authenticated.
			case *node:
				err = r.walk(v, childPath, childMatched, fn)
			default:
				err = fn(e, childPath, r.encryptsMatches == childMatched)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
