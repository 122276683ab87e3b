package signature

import (
	"slices"
	"strings"
)

// matchesPatternList reports whether s matches a comma-separated pattern list, like match_pattern_list in OpenSSH. At
// least one pattern must match, and no negated ("!") pattern may match.
func matchesPatternList(s, list string) bool {
	found := false
	for pattern := range strings.SplitSeq(list, ",") {
		pattern, isNegated := strings.CutPrefix(pattern, "!")
		if matchesPattern(s, pattern) {
			if isNegated {
				return false
			}
			found = true
		}
	}
	return found
}

// matchesPattern reports whether all of s matches a pattern with * and ? wildcards. It runs in O(len(s) * len(pattern))
// time.
func matchesPattern(s, pattern string) bool {
	i, j := 0, 0
	// star is the index of the last * in pattern, and resume is the index in s to backtrack to after a mismatch.
	star, resume := -1, 0
	for i < len(s) {
		switch {
		case j < len(pattern) && pattern[j] == '*':
			star = j
			resume = i
			j++
		case j < len(pattern) && (pattern[j] == '?' || pattern[j] == s[i]):
			i++
			j++
		case star >= 0:
			resume++
			i = resume
			j = star + 1
		default:
			return false
		}
	}
	return strings.Trim(pattern[j:], "*") == ""
}

// findPrincipal returns the first name that matches the pattern list and is in allowed. If allowed is empty, all names
// are allowed.
func findPrincipal(names []string, list string, allowed []string) (string, bool) {
	for _, name := range names {
		isValid := name != "" && !strings.HasPrefix(name, "!")
		isAllowed := len(allowed) == 0 || slices.Contains(allowed, name)
		if isValid && isAllowed && matchesPatternList(name, list) {
			return name, true
		}
	}
	return "", false
}
