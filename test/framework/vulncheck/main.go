// Command vulncheck runs govulncheck, whose command line with -format json is in its arguments, and fails unless the
// vulnerabilities that perch can reach are exactly the accepted ones. With that format, govulncheck itself fails only on errors.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// accepted lists the findings that SECURITY.md explains. They cover all of k8s.io/kubernetes, and have no fixed version.
var accepted = []string{"GO-2025-3521", "GO-2025-3547"}

// finding has some fields of the type Finding in golang.org/x/vuln/internal/govulncheck.
type finding struct {
	OSV          string `json:"osv"`
	FixedVersion string `json:"fixed_version"`
	// Trace starts with the vulnerable symbol. It names no function if only the module or the package is used.
	Trace []struct{ Module, Version, Package, Function string }
}

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "vulncheck:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, command []string, out io.Writer) error {
	if len(command) == 0 {
		return errors.New("pass the command line of govulncheck")
	}
	tool := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // Running that command is the purpose.
	tool.Stderr = os.Stderr
	report, err := tool.Output()
	if err != nil {
		return fmt.Errorf("run govulncheck: %w", err)
	}
	findings, err := readReachable(report)
	if err != nil {
		return fmt.Errorf("read the output of govulncheck: %w", err)
	}
	if err := compareWithAccepted(findings); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "No vulnerabilities, except for %s, which SECURITY.md explains.\n", strings.Join(accepted, " and "))
	return err
}

// readReachable returns one finding for each vulnerability whose code is called. govulncheck's text format fails for the same ones.
func readReachable(report []byte) (map[string]finding, error) {
	findings := map[string]finding{}
	for decoder := json.NewDecoder(bytes.NewReader(report)); ; {
		var message struct{ Finding finding }
		if err := decoder.Decode(&message); errors.Is(err, io.EOF) {
			return findings, nil
		} else if err != nil {
			return nil, err
		}
		if f := message.Finding; len(f.Trace) > 0 && f.Trace[0].Function != "" {
			findings[f.OSV] = f
		}
	}
}

// compareWithAccepted also fails if an accepted finding is missing, because an empty database would otherwise pass.
func compareWithAccepted(findings map[string]finding) error {
	var errs []error
	for _, id := range slices.Sorted(maps.Keys(findings)) {
		f := findings[id]
		if slices.Contains(accepted, id) && f.FixedVersion == "" {
			continue
		}
		symbol := f.Trace[0]
		errs = append(errs, fmt.Errorf("perch calls %s.%s of %s %s, which has https://pkg.go.dev/vuln/%s (fixed in %q)",
			symbol.Package, symbol.Function, symbol.Module, symbol.Version, id, f.FixedVersion))
	}
	for _, id := range accepted {
		if _, isFound := findings[id]; !isFound {
			errs = append(errs, fmt.Errorf("the accepted finding %s is missing: check the database, or remove the finding here and in SECURITY.md", id))
		}
	}
	return errors.Join(errs...)
}
