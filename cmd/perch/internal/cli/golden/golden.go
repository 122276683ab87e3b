// Package golden compares command output with golden files in testdata. It is used only by tests.
package golden

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
)

var update = flag.Bool("update", false, "update the golden files")

// AssertFile compares got with the golden file of the given name.
func AssertFile(t *testing.T, file string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", file)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("output differs from %s (run with -update to accept it):\n%s", path, got)
	}
}

// AssertScreens compares the output for terminals of 80 and 160 columns with golden files. Each file contains all
// states, so that it is easy to review. Only lines that users copy verbatim may exceed the width.
func AssertScreens[T any](t *testing.T, name string, states map[string]T, printText func(state T, width int, out io.Writer) error) {
	t.Helper()
	for _, width := range []int{80, 160} {
		var all bytes.Buffer
		for _, state := range slices.Sorted(maps.Keys(states)) {
			var screen bytes.Buffer
			if err := printText(states[state], width, &screen); err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(screen.String()) {
				length := utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))
				if length > width && !terminal.IsVerbatim(strings.TrimSpace(line)) {
					t.Errorf("%s: line of %d characters exceeds %d columns: %s", state, length, width, line)
				}
			}
			fmt.Fprintf(&all, "%s %s\n\n%s\n", strings.Repeat("=", width-len(state)-1), state, &screen)
		}
		AssertFile(t, fmt.Sprintf("%s-%d.txt.golden", name, width), all.Bytes())
	}
}

// AssertOutput compares the text and JSON output for data with golden files, and checks that the YAML output is
// equivalent to the JSON.
func AssertOutput(t *testing.T, name string, data any, printText func(io.Writer) error) {
	t.Helper()
	printed := map[string]*bytes.Buffer{"text": {}, "json": {}, "yaml": {}}
	for format, out := range printed {
		o := &cli.Options{Output: format}
		if err := o.Print(out, data, printText); err != nil {
			t.Fatal(err)
		}
	}
	AssertFile(t, name+".txt.golden", printed["text"].Bytes())
	AssertFile(t, name+".json.golden", printed["json"].Bytes())
	fromYAML, err := yaml.YAMLToJSON(printed["yaml"].Bytes())
	if err != nil {
		t.Fatal(err)
	}
	fromJSON, err := yaml.YAMLToJSON(printed["json"].Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(fromYAML, fromJSON) {
		t.Errorf("%s: YAML output differs from JSON output:\n%s", name, fromYAML)
	}
}
