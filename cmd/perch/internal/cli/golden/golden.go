// Package golden compares the output of commands with files of testdata. For tests only.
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

var update = flag.Bool("update", false, "write the golden files anew")

// File compares output with a file of testdata.
func File(t *testing.T, file string, got []byte) {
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
		t.Errorf("%s is another one now (-update writes it anew, if that is meant):\n%s", path, got)
	}
}

// Screens compares the output on terminals of 80 and 160 columns. All states are in one file, for a person to review. Only text that has to
// be copied whole may be wider.
func Screens[T any](t *testing.T, name string, states map[string]T, show func(state T, width int, out io.Writer) error) {
	t.Helper()
	for _, width := range []int{80, 160} {
		var all bytes.Buffer
		for _, state := range slices.Sorted(maps.Keys(states)) {
			var screen bytes.Buffer
			if err := show(states[state], width, &screen); err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(screen.String()) {
				if wide := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); wide > width && !terminal.Copied.MatchString(strings.TrimSpace(line)) {
					t.Errorf("%s: a line of %d characters on %d columns: %s", state, wide, width, line)
				}
			}
			fmt.Fprintf(&all, "%s %s\n\n%s\n", strings.Repeat("=", width-len(state)-1), state, &screen)
		}
		File(t, fmt.Sprintf("%s-%d.txt.golden", name, width), all.Bytes())
	}
}

// Answer compares the text and the JSON of a result. The YAML has to equal the JSON.
func Answer(t *testing.T, name string, data any, text func(io.Writer) error) {
	t.Helper()
	printed := map[string]*bytes.Buffer{"text": {}, "json": {}, "yaml": {}}
	for format, out := range printed {
		o := &cli.Options{Output: format}
		if err := o.Print(out, data, text); err != nil {
			t.Fatal(err)
		}
	}
	File(t, name+".txt.golden", printed["text"].Bytes())
	File(t, name+".json.golden", printed["json"].Bytes())
	fromYAML, err := yaml.YAMLToJSON(printed["yaml"].Bytes())
	if err != nil {
		t.Fatal(err)
	}
	fromJSON, err := yaml.YAMLToJSON(printed["json"].Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(fromYAML, fromJSON) {
		t.Errorf("%s: the YAML says something else than the JSON:\n%s", name, fromYAML)
	}
}
