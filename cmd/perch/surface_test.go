package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// surfaceDir has one directory for each release, which test/pin-release.sh writes. Its files list the names and types
// that the release added to perch's interfaces. Every line must remain true, so a change to perch never edits them.
const surfaceDir = "../../test/conformance/surface"

// optional marks an output field that is omitted when it is empty. A field that was always present must stay so.
const optional = ", optional"

// replacedStateField is the only released line that is no longer true. Release dc98d2ca ignores this field and stores
// memory.clock instead, so its first sync after an upgrade does not look for confirmations that a crash left unreported.
const replacedStateField = "notifications.json memory.since string"

var recordDir = flag.String("record", "", "write the current interfaces to this `directory`; used by test/pin-release.sh")

func TestReleasedInterfacesStay(t *testing.T) {
	root := newRootCommand()
	root.InitDefaultCompletionCmd()
	source := newSourceTypes(t)
	for file, current := range map[string][]string{
		"commands.txt": commands(root),
		"outcomes.txt": outcomes(),
		"printed.txt":  shapes(source, printed, true),
		"taken.txt":    shapes(source, taken, false),
		"routes.txt":   matches(newAPIHelpTopic().Long, `(?m)^  ((?:GET|POST) +/\S+)`),
		"metrics.txt":  shownMetrics(t),
		"alerts.txt":   matches(textOf(t, "examples/monitoring/perch-alerts.yaml"), `- alert: (\w+)`),
		"cluster.txt":  matches(textOf(t, "sync", "render"), `(Label|Annotation|ControlLease)\w*\s*= "((?:perch/|fleet)[^"]*)"`),
		"packages.txt": matches(textOf(t, "packaging/nfpm.yaml"), `(?m)^(name: \S+)|(dst: [^,}]+)`),
	} {
		t.Run(file, func(t *testing.T) {
			slices.Sort(current)
			current = slices.Compact(current)
			if *recordDir != "" {
				if err := os.WriteFile(filepath.Join(*recordDir, file), []byte(strings.Join(current, "\n")+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			for _, pin := range readPins(t, file) {
				isKept := slices.Contains(current, pin.line) || slices.Contains(current, strings.TrimSuffix(pin.line, optional))
				if !isKept && pin.line != replacedStateField {
					t.Errorf("release %s has %q, which was removed or changed; similar lines: %q", pin.release, pin.line, findSimilarLines(current, pin.line))
				}
			}
		})
	}
}

func TestPrinted_CoversEveryCommandWithJSONOutput(t *testing.T) {
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		if cmd.Flags().Lookup("output") != nil && printed[path] == nil && printed[sharedOutputs[path]] == nil {
			t.Errorf("%s has an --output flag, so add the type of its result to the table printed", path)
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(newRootCommand())
}

// A pin is a line of a file in surfaceDir.
type pin struct {
	release string
	line    string
}

// readPins returns the lines that all releases have in the file with the given name.
func readPins(t *testing.T, file string) []pin {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(surfaceDir, "*", file))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no release in %s has %s: %v", surfaceDir, file, err)
	}
	var pins []pin
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			pins = append(pins, pin{release: filepath.Base(filepath.Dir(path)), line: strings.TrimSuffix(line, "\n")})
		}
	}
	return pins
}

// findSimilarLines returns the lines that differ from line only in the last word, such as the type of a field.
func findSimilarLines(lines []string, line string) []string {
	prefix := line[:strings.LastIndex(strings.TrimSuffix(line, optional), " ")+1]
	return slices.DeleteFunc(slices.Clone(lines), func(other string) bool { return prefix == "" || !strings.HasPrefix(other, prefix) })
}
