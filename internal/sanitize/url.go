package sanitize

import (
	"regexp"
	"strings"
)

// Mask stands for a secret, as in url.URL.Redacted.
const Mask = "xxxxx"

var (
	urlPattern         = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://([^\s/]*@)?[^\s"'<>]+`)
	schemePattern      = regexp.MustCompile(`^\s*[A-Za-z][A-Za-z0-9+.-]*://`)
	hostAndPathPattern = regexp.MustCompile(`^[\w.-]+(:\d+)?/[^@]*$`)
	// digestPattern matches the at sign of an image's digest, which does not end a user name.
	digestPattern = regexp.MustCompile(`@sha(256|512):[^@]*$`)
)

// URL replaces the parts of a URL that may be secret with a mask, or omits them if the mask is empty. These are the query, the
// fragment, the password and the user name, which many hosts accept as a token. The URL may be malformed, so everything before
// its last at sign counts as a credential.
func URL(raw, mask string) string {
	scheme := schemePattern.FindString(raw)
	rest := raw[len(scheme):]
	at := strings.LastIndex(digestPattern.ReplaceAllString(rest, ""), "@")
	query := strings.IndexAny(rest, "?#")
	if query >= 0 && query < at { // Either the password contains a question mark, or the query an at sign.
		if !hostAndPathPattern.MatchString(rest[:query]) {
			return Mask
		}
		at = -1
	}
	var maskedUser, maskedQuery string
	if query >= 0 {
		rest = rest[:query]
	}
	if query >= 0 && mask != "" {
		maskedQuery = "?" + mask
	}
	if at >= 0 && mask != "" {
		maskedUser = mask + "@"
	}
	return scheme + maskedUser + rest[at+1:] + maskedQuery
}

// URLsInText applies URL to each URL in a text, where the punctuation of a sentence may follow it.
func URLsInText(text, mask string) string {
	return urlPattern.ReplaceAllStringFunc(text, func(match string) string {
		url := strings.TrimRight(match, ":,;.)`")
		return URL(url, mask) + match[len(url):]
	})
}

var (
	quotedURLPattern = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"]+`)
	// originPattern captures the scheme and the host of a URL. It does not match if a malformed credential hides the host.
	originPattern = regexp.MustCompile(`^([^:]+://)(?:[^/?#]*@)?((?:\[[\w:.%-]+\]|[\w.-]*)(?::\d+)?)(?:$|[/?#]|,[^@]*$)`)
)

// ReduceURLs keeps only the scheme, host and port of each URL in a text. It is for the text of a program that may have read the
// URL from a Secret. Many webhooks have their credential in the path. Call it before any truncation, which could split a URL.
func ReduceURLs(text string) string {
	return quotedURLPattern.ReplaceAllStringFunc(text, func(match string) string {
		url := strings.TrimRight(match, ":,;.)>'`\\")
		origin := schemePattern.FindString(url) + Mask
		if parts := originPattern.FindStringSubmatch(url); parts != nil {
			origin = parts[1] + parts[2]
		}
		return origin + match[len(url):]
	})
}
