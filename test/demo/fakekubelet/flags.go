package main

import (
	"embed"
	"fmt"
	"slices"
	"strings"
)

// flagFiles has one file for each program, with one flag per line. After an update of Kubernetes, run `make components`, and
// then `go generate` in this directory.
//
//go:generate go test -tags e2e ../../integration/checkflags -run TestSandbox_KnowsTheRealFlags -update
//go:embed flags
var flagFiles embed.FS

// listFlags returns the flags of the real program, or nil if they are unknown.
func listFlags(program string) []string {
	data, err := flagFiles.ReadFile("flags/" + program + ".txt")
	if err != nil {
		return nil
	}
	return strings.Fields(string(data))
}

// parseFlags returns the last value of each flag, or the real program's error. It checks only the names, and accepts anything
// for a program whose flags are unknown.
func parseFlags(program string, arguments []string) (map[string]string, error) {
	known := listFlags(program)
	values := map[string]string{}
	if known == nil {
		return values, nil
	}
	// pending is the previous argument, if that is a flag without a value.
	pending := ""
	for _, argument := range arguments {
		name, value, hasValue := strings.Cut(argument, "=")
		// The programs accept underscores for dashes (k8s.io/component-base/cli/flag, WordSepNormalizeFunc).
		flag := strings.ReplaceAll(name, "_", "-")
		switch {
		case slices.Contains(known, flag), strings.HasPrefix(flag, "-v"):
			values[flag] = value
			if !hasValue && flag != "--version" {
				pending = flag
				continue
			}
		case strings.HasPrefix(name, "--"):
			return nil, fmt.Errorf("unknown flag: %s", name)
		case pending != "":
			values[pending] = argument
		case len(name) > 1 && name[0] == '-':
			return nil, fmt.Errorf("unknown shorthand flag: %q in %s", name[1], argument)
		case argument != "":
			return nil, fmt.Errorf("%q does not take any arguments, got [%q]", program, argument)
		}
		pending = ""
	}
	return values, nil
}
