package pitfalls

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// checksByFlag names the checks that need the content of a flag's file.
var checksByFlag = map[string]string{
	"admission-control-config-file": "its syntax, admission plugins and Pod Security defaults",
	"authentication-config":         "its syntax and anonymous requests",
	"config":                        "its syntax, leader election and extenders, and the rehearsal",
	"egress-selector-config-file":   "its syntax and egress proxies",
	"encryption-provider-config":    "its syntax, encryption keys and KMS plugins",
	"kubeconfig":                    "its syntax, server and credentials, and the rehearsal",
}

// costlyFiles collects a warning for each file that the checks have read, but that is too costly to decode. Watching the reads
// also covers the files that are named by other files.
type costlyFiles struct {
	read     guard.FileReader
	warnings []Warning
}

// readFile is a guard.FileReader that fails for a costly file.
func (c *costlyFiles) readFile(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
	data, err := c.read(m, container, file)
	if err != nil {
		return nil, err
	}
	if err := strictyaml.CheckCost(data); err != nil {
		checks := cmp.Or(checksByFlag[findFlag(m, file)], "its syntax and content")
		message := fmt.Sprintf("%s is too costly to decode (%v), so CI and the nodes skip the checks of %s; "+
			"to have it checked, shorten the file or the values that it repeats", file, err, checks)
		c.warnings = lists.AppendUnique(c.warnings, Warning{Pod: m.String(), Message: message})
		return nil, err
	}
	return data, nil
}

// findFlag returns the flag that names a file, or an empty string.
func findFlag(m render.Manifest, file string) string {
	for _, component := range controlplane.Detect(m.Pod) {
		for _, flag := range component.Flags() {
			if checksByFlag[flag] != "" && slices.Contains(listInputPaths(component, flag), file) {
				return flag
			}
		}
	}
	return ""
}
