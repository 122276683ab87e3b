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

// surfaceDir holds what test/pin-release.sh has recorded. Every line must be true of this tree.
//
//   - stored.txt lists the keys that any release has stored. It only grows.
//   - interfaces/ lists the names and types that the last release offers to other programs. A change may remove a line only
//     together with a changelog entry that gives the upgrade step.
const surfaceDir = "../../test/conformance/surface"

// optional marks an output field that is omitted when it is empty. A field that was always present must stay so.
const optional = ", optional"

// replacedStateField is the only stored key that is no longer read. Release dc98d2ca ignores this field and stores
// memory.clock instead, so its first sync after an upgrade does not look for confirmations that a crash left unreported.
const replacedStateField = "notifications.json memory.since string"

var recordDir = flag.String("record", "", "write the current surface to this `directory`; used by test/pin-release.sh")

func TestStoredKeysStay(t *testing.T) {
	checkPins(t, "stored.txt", shapes(newSourceTypes(t), storedTypes, false), "stored data must open in every later release")
}

func TestReleasedInterfacesStay(t *testing.T) {
	const advice = "to break it on purpose, remove the line, and give the upgrade step in the changelog"
	root := newRootCommand()
	root.InitDefaultCompletionCmd()
	source := newSourceTypes(t)
	for file, current := range map[string][]string{
		"commands.txt": commands(root),
		"outcomes.txt": outcomes(),
		"printed.txt":  shapes(source, printed, true),
		"requests.txt": shapes(source, requestTypes, false),
		"routes.txt":   matches(newAPIHelpTopic().Long, `(?m)^  ((?:GET|POST) +/\S+)`),
		"metrics.txt":  shownMetrics(t),
		"alerts.txt":   matches(textOf(t, "examples/monitoring/perch-alerts.yaml"), `- alert: (\w+)`),
		"cluster.txt":  matches(textOf(t, "sync", "render"), `(Label|Annotation|ControlLease)\w*\s*= "((?:perch/|fleet)[^"]*)"`),
		"packages.txt": matches(textOf(t, "packaging/nfpm.yaml"), `(?m)^(name: \S+)|(dst: [^,}]+)`),
	} {
		t.Run(file, func(t *testing.T) { checkPins(t, filepath.Join("interfaces", file), current, advice) })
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

// checkPins checks that the current lines include those of a file in surfaceDir. With -record, it also writes them.
func checkPins(t *testing.T, file string, current []string, advice string) {
	t.Helper()
	slices.Sort(current)
	current = slices.Compact(current)
	if *recordDir != "" {
		if err := os.WriteFile(filepath.Join(*recordDir, file), []byte(strings.Join(current, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, pin := range readPins(t, file) {
		isKept := slices.Contains(current, pin) || slices.Contains(current, strings.TrimSuffix(pin, optional))
		if !isKept && pin != replacedStateField {
			t.Errorf("%s has %q, which was removed or changed; %s; similar lines: %q", file, pin, advice, findSimilarLines(current, pin))
		}
	}
}

// readPins returns the lines of a file in surfaceDir.
func readPins(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(surfaceDir, file))
	if err != nil || len(text) == 0 {
		t.Fatalf("%s in %s has no lines: %v", file, surfaceDir, err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// findSimilarLines returns the lines that differ from line only in the last word, such as the type of a field.
func findSimilarLines(lines []string, line string) []string {
	prefix := line[:strings.LastIndex(strings.TrimSuffix(line, optional), " ")+1]
	return slices.DeleteFunc(slices.Clone(lines), func(other string) bool { return prefix == "" || !strings.HasPrefix(other, prefix) })
}
