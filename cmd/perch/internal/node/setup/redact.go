package setup

import (
	"regexp"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/gitsrc/remote"
)

const redactedText = "xxxxx"

var (
	userinfoPattern = regexp.MustCompile(`(?s)^([a-z]+://)?.*@`)
	queryPattern    = regexp.MustCompile(`(?s)[?#].*`)
)

// redactURL masks the parts of a possibly malformed URL that may be secret. Many hosts accept a token as the username of an
// HTTP URL, so only the login name of an SSH address is kept.
func redactURL(raw string) string {
	address, err := remote.Parse(raw)
	hasHTTPUser := address.Scheme != "ssh" && address.User != ""
	// An HTTP URL that lacks a slash after its scheme parses as an SSH address, with the credentials in its path.
	isMalformed := address.Scheme == "ssh" && strings.Contains(address.Path, "@")
	if err == nil && !hasHTTPUser && !isMalformed {
		return raw
	}
	// A password may contain a question mark, and a query may contain an at sign.
	query := queryPattern.FindStringIndex(raw)
	userinfo := userinfoPattern.FindStringIndex(raw)
	if query != nil && userinfo != nil && query[0] < userinfo[1] {
		return redactedText
	}
	return queryPattern.ReplaceAllString(userinfoPattern.ReplaceAllString(raw, "${1}"+redactedText+"@"), "?"+redactedText)
}

func isURLField(name string) bool { return name == "url" || name == "apiURL" }

// hasSecretURL reports whether a URL with a possible secret starts in a range of lines.
func hasSecretURL(node *kyaml.Node, firstLine, lastLine int) bool {
	for i, child := range node.Content {
		isURL := node.Kind == kyaml.MappingNode && i%2 == 1 && isURLField(node.Content[i-1].Value)
		isInRange := child.Line >= firstLine && child.Line <= lastLine
		if isURL && isInRange && redactURL(child.Value) != child.Value {
			return true
		}
		if hasSecretURL(child, firstLine, lastLine) {
			return true
		}
	}
	return false
}
