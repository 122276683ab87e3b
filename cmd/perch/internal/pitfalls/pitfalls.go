// Package pitfalls finds settings with which a Pod becomes healthy, but which cause a failure later. They are warnings for the
// author of a change. The most harmful ones come from package guard, which also refuses the commit that introduces them.
package pitfalls

import (
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// Warning describes a pitfall, and what to do about it. Its message quotes neither a file nor a value other than a mounted
// path or the name of a variable, because either may be secret.
type Warning struct {
	// Pod is the namespace/name of the Pod.
	Pod     string
	Message string
}

// subject is the manifest that a rule examines.
type subject struct {
	render.Manifest
	read guard.FileReader
}

// rules lists the functions that return the messages about a manifest.
var rules = []func(subject) []string{
	checkArguments,
	checkDiscovery,
	checkMountedFiles,
	checkPriority,
	checkVariables,
}

// Find returns the warnings about the manifests of one node. Files that cannot be read are not checked.
func Find(set render.Manifests, read guard.FileReader) (warnings []Warning) {
	costly := &costlyFiles{read: read}
	for _, objection := range guard.ListHarmfulSettings(set, costly.readFile) {
		warnings = append(warnings, Warning{Pod: objection.Pod, Message: objection.Reason})
	}
	for _, m := range set {
		for _, rule := range rules {
			for _, message := range rule(subject{Manifest: m, read: costly.readFile}) {
				warnings = append(warnings, Warning{Pod: m.String(), Message: message})
			}
		}
	}
	return append(warnings, costly.warnings...)
}
