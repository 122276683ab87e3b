// Package packaging embeds the agent configuration that the packages install. The file documents every setting in
// comments and leaves the agent inactive until source.url is set.
package packaging

import _ "embed"

// Configuration is the installed content of /etc/perch/perch.yaml. `perch config defaults` also prints it.
//
//go:embed perch.yaml
var Configuration string
