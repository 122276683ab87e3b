package setup

import (
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// redactSource masks the secrets in the address of a repository. The login name of an SSH address is not a secret.
func redactSource(raw string) string {
	address, err := remote.Parse(raw)
	hasHTTPUser := address.Scheme != "ssh" && address.User != ""
	// An HTTP URL that lacks a slash after its scheme parses as an SSH address, with the credentials in its path.
	isMalformed := address.Scheme == "ssh" && strings.Contains(address.Path, "@")
	if err == nil && !hasHTTPUser && !isMalformed {
		return raw
	}
	return sanitize.URL(raw, sanitize.Mask)
}

func isURLField(name string) bool { return name == "url" || name == "apiURL" }

// hasSecretURL reports whether a URL with a possible secret starts in a range of lines.
func hasSecretURL(node *kyaml.Node, firstLine, lastLine int) bool {
	for i, child := range node.Content {
		isURL := node.Kind == kyaml.MappingNode && i%2 == 1 && isURLField(node.Content[i-1].Value)
		isInRange := child.Line >= firstLine && child.Line <= lastLine
		if isURL && isInRange && redactSource(child.Value) != child.Value {
			return true
		}
		if hasSecretURL(child, firstLine, lastLine) {
			return true
		}
	}
	return false
}
