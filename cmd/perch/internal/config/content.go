package config

import (
	"slices"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// CheckContent is like Check, but takes the content of the file, and separates two kinds of problems. The error reports
// that the content is invalid on every machine. The returned problems concern only this machine.
func CheckContent(path string, data []byte) (AgentConfiguration, strictyaml.Problems, error) {
	var hostProblems strictyaml.Problems
	c, err := parse(path, data, func(c *AgentConfiguration) strictyaml.Problems {
		hostProblems = slices.Concat(c.complete(), c.checkFiles())
		return nil
	})
	for i, p := range hostProblems {
		hostProblems[i].Line = strictyaml.FindLine(data, p.Field)
	}
	return c, hostProblems, err
}
